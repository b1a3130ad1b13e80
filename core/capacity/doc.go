// Package capacity names the limits that a cluster can grow into, and collects how much of each is used.
//
// The code that enforces a limit also reports its use, with Usage.Note. A node exports the result as one metric, on
// which one alert fires. Limits on load, which clear as soon as clients slow down, do not belong here.
//
// These limits and expiries need no notice:
//
//   - Sizes of requests and settings, and a consumer group's regular expressions, depend on the application, not on
//     the cluster's age.
//   - Queues, rate quotas, push connections and most memory budgets throttle a burst, and recover with it.
//   - Messages in flight or waiting for redelivery fill their limits within seconds. The diagnosis reports that.
//   - Caches, fetch sessions, open segment files, idle producers and old fences drop their oldest entry.
//   - At the limit of dead letters that were redriven one by one, redriving the whole topic still works.
//   - Offsets, sequences, epochs and IDs have 64 bits. Kafka's 32-bit generations and epochs wrap around.
//   - Clients renew OIDC tokens, leases and sessions.
//
// A new Limit needs a row in the limits page of the manual. The tests check that, and that each refusal for lack of
// room in the core has a notice.
package capacity
