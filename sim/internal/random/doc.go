// Package random derives named random streams from a seed or a tape.
// Each concern has its own stream, so disabling one fault does not change other draws.
//
// In a tape file, each line after the seed has a stream name and hexadecimal bytes. Repeating a name
// continues that stream.
//
//	seed 7           # supplies decisions after a stream runs out
//	options 00ff2a   # cluster and workload configuration
//	faults 28c8      # which faults occur, when and where
//	operator 01      # administrative operations
//	clients 4d       # client behavior
//	choices ff       # rare code paths
//	weather 10       # delays, packet loss and the nodes' own randomness
//
// A tape can also be a corpus file of Go's fuzzer, with the seed as a uint64 and then one []byte per stream.
package random
