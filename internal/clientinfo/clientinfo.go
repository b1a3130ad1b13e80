// Package clientinfo describes the process that has sent a request, for the member list of a subscription.
// The version is the client's own claim, so no permission may depend on it.
package clientinfo

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"unicode"
	"unicode/utf8"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/call"
)

// Header names a client's library and release, such as "tapedeck-go/0.7.0". User-Agent is the fallback.
const Header = "Tapedeck-Client"

// googleHeader is its counterpart in Google's libraries, whose User-Agent often names only gRPC.
const googleHeader = "X-Goog-Api-Client"

type requestKey struct{}

// WithRequest records the sender of an HTTP request for calls that do not carry its address and headers:
// those of a plain route, and those on an upgraded connection.
func WithRequest(ctx context.Context, r *http.Request) context.Context {
	return context.WithValue(ctx, requestKey{}, describe(r.RemoteAddr, r.Header.Get))
}

// Of describes the caller of the RPC handler that was given ctx. The gateway adds the principal.
func Of(ctx context.Context) call.ClientInfo {
	if info, ok := ctx.Value(requestKey{}).(call.ClientInfo); ok {
		return info
	}
	if rpc, ok := connect.CallInfoForServerContext(ctx); ok {
		return describe(rpc.PeerAddr, rpc.RequestHeader().Get)
	}
	return call.ClientInfo{}
}

func describe(address string, header func(name string) string) call.ClientInfo {
	version := cmp.Or(header(Header), header(googleHeader), header("User-Agent"))
	return call.ClientInfo{Address: Clean(address), Version: Clean(version)}
}

// Clean returns at most call.MaxClientInfoBytes of a text's printable characters, as valid UTF-8.
// The result is a copy, so keeping it does not keep a large header in memory.
func Clean(text string) string {
	var out strings.Builder
	out.Grow(min(len(text), call.MaxClientInfoBytes))
	for _, r := range text {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			continue
		}
		if out.Len()+utf8.RuneLen(r) > call.MaxClientInfoBytes {
			break
		}
		out.WriteRune(r)
	}
	return out.String()
}
