// Package handlertest checks what handlers see in the Go and TypeScript clients and in Google's Pub/Sub libraries,
// against three real nodes.
//
// Each member and publisher is a process of its own: the program in the folder worker, web/testing/worker.ts, or one in
// tools/pubsubtest. A worker reads its settings as JSON, and prints a line of JSON when a handler starts or ends. The
// cases stop, kill and freeze workers, and check those lines against the topic's log. `make handler-runs` repeats them
// with many seeds, and with clients and nodes of the last release.
//
// A run fails if two members handle a key at once, a key skips a message or ends with an old value, a failure uses no
// attempt, or a stored message is not the caller's. An ordered subscription is allowed one more failure per move of a
// coordinator. Google's Python, Go and Node.js libraries get the same order checks, with exactly-once delivery on and
// off. One more test checks that no message expires unread, at 1 Mbit/s or while Python's library is full.
//
// `make life` measures the table of ordinary life, also with the share consumers in tools/kafkaclients. Package life
// judges it.
package handlertest
