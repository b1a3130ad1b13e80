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

// reordersWithExactlyOnce reports whether the library passes a message on when its first extension is confirmed. It
// repeats failed extensions in random order, so a node failure would swap the messages of a key. Node.js's
// subscriber does that. It bypasses the layer which adds Google's header, unlike the library's generated stub.
func (l library) reordersWithExactlyOnce() bool { return l.has("grpc-node-js/") }
