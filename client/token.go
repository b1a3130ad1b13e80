package client

import (
	"context"
	"time"

	"connectrpc.com/connect/v2"
)

func invalidToken(err error) *Error {
	return &Error{Code: connect.CodeInvalidArgument, Field: "Token", Message: err.Error(), cause: err}
}

// missingToken is the error of a call that got no token from its source.
func missingToken(ctx context.Context, cause error) *Error {
	code := connect.CodeUnauthenticated
	if ctx.Err() != nil { // callers would give up on credentials that may be good
		code = wrap(ctx.Err()).Code
	}
	return &Error{Code: code, Reason: ReasonNotSent, Message: "cannot get a token: " + cause.Error(), cause: cause}
}

// withToken calls f with the current token. If the node rejects the token and a newer one exists, it
// calls f again, so long polls and streams survive the renewal of a token.
func withToken[T any](ctx context.Context, c *Client, n *node, f func(context.Context, *node) (T, error),
) (result T, err error) {
	if c.nodes.token == nil {
		return f(ctx, n)
	}
	if n.insecure != nil {
		return result, &Error{Code: connect.CodeUnavailable, Reason: ReasonNotSent, Message: n.insecure.Error()}
	}
	for rejected := ""; ; {
		token, failure := c.nodes.token.Refresh(ctx, rejected)
		if failure != nil {
			return result, missingToken(ctx, failure)
		}
		if token == rejected {
			return result, err
		}
		began := time.Now()
		if result, err = f(ctx, n); err == nil || wrap(err).Code != connect.CodeUnauthenticated {
			return result, err
		}
		if rejected != "" && time.Since(began) < time.Second {
			return result, err // the new token was never valid
		}
		rejected = token
	}
}
