package errtext

import (
	"errors"

	"connectrpc.com/connect/v2"
)

// This file tells a server's error response from a failure to get a response.
// A call without a response may have taken effect.

// FromServer returns the error response that err holds, if any.
//
// Connect also derives errors from an HTTP response that is incomplete or of another protocol, and those
// look the same. The caller's HTTP client must turn such responses into errors first.
func FromServer(err error) (*connect.Error, bool) {
	failure, ok := errors.AsType[*connect.Error](err)
	// Connect marks broken connections and timeouts as remote too, but only they have a cause.
	isResponse := ok && failure.IsRemote() && failure.Unwrap() == nil
	if !isResponse {
		return nil, false
	}
	return failure, true
}
