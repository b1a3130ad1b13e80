package pubsub

import (
	"slices"
	"strings"
)

// library is a caller's X-Goog-Api-Client header, such as "gl-python/3.11.7 gccl/2.44.1", or else its User-Agent. It
// selects workarounds for what Google's libraries do differently. A false claim affects only the caller's own messages.
type library string

func (l library) has(products ...string) bool {
	return slices.ContainsFunc(products, func(product string) bool { return strings.Contains(string(l), product) })
}

// judgesByCode reports whether the library goes by the status code for an ID that an error does not list.
func (l library) judgesByCode() bool { return l.has("gl-go/", "gl-python/", "gl-node/") }

// isNodeSubscriber reports whether a stream belongs to the subscriber of Node.js's library. That one bypasses the layer
// which adds Google's header, unlike the library's generated stub.
func (l library) isNodeSubscriber() bool { return l.has("grpc-node-js/") }

// extendsOnReceipt reports whether a stream belongs to a subscriber that extends the lease of every message as soon as
// it reads it. A generated stub has neither "gccl", which marks a handwritten library, nor a client_id.
func (l library) extendsOnReceipt(clientID string) bool {
	isHandwritten := l.has("gccl/") || clientID != ""
	// Java's library sends Google's header only on channels that it has created.
	isKnown := l.has("gl-go/", "gl-python/", "gl-java/", "grpc-java")
	return l.isNodeSubscriber() || (isHandwritten && isKnown)
}

// reordersWithExactlyOnce reports whether the library passes a message on when its first extension is confirmed. It
// repeats failed extensions in random order, so a node failure would swap the messages of a key.
func (l library) reordersWithExactlyOnce() bool { return l.isNodeSubscriber() }
