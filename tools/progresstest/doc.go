// Package progresstest checks on three real nodes that no worker idles while work waits, for the Go and TypeScript
// clients with their default options, and for push. `make test-progress` runs it.
//
// A message's payload is its kind and its number, such as "bad 17". Go workers and the push endpoint run in the test's
// process, and TypeScript workers in web/testing/progress-worker.ts. Each worker has its own client and one handler.
// All of them record their handler calls in one form, so the same checks judge them. Each case logs what it measured.
//
// RUN=pause/ts/shared selects a case, a client and a mode. CI always runs the short cases for one client and mode,
// which change daily, and the others in the slices of ../slices.txt. The cases and their limits:
//
//   - bad-300, bad-5000, bad-twice: good messages follow a burst of bad ones, or lie between two. A good message waits
//     at most 5 seconds in shared mode, and 15 with order.
//   - few-bad: 20 of 1,000 messages are bad. They all become dead letters, without an alarm. few-bad-16 has more
//     partitions than the breaker's budget, and few-bad-16-off is its control without a breaker.
//   - broken: one of two workers fails every message. That causes at most ten dead letters.
//   - limited: a push endpoint answers 429 for one message. The others arrive within 10 seconds.
//   - join: nine workers join one that handles a third of the traffic. All work within 15 seconds, and the backlog
//     drains within a minute.
//   - pause, pause-prefetched: a pause with a backlog of one-second jobs. No handler starts after 5 seconds.
//   - batch: one of 400 messages fails every batch. The work takes at most 15 seconds, and leaves one dead letter.
//   - 10ms, 1s, 45s: ten workers start together or staggered, or one of them is ten times slower. They need at most
//     1.3 times the ideal time, plus one job of the slowest worker.
//   - outage: every call fails, and soon again. Each time causes at most ten dead letters, and one retry a second.
//     In outage-exits, the worker exits at each failure.
//
// The ideal time uses the measured length of the jobs, because a busy machine wakes a sleeping handler late. The limits
// assume two free cores. Otherwise, use ALONE=1.
package progresstest
