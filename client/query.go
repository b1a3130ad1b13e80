package client

import (
	"context"
	"errors"

	"github.com/tapedeck/tapedeck/internal/session"
)

// query is repeat for a call that changes nothing. Its errors never have Maybe set.
func query[T any](ctx context.Context, c *Client, r session.Route, f func(context.Context, *node) (T, error),
) (T, error) {
	result, err := repeat(ctx, c, r, f)
	if e, ok := errors.AsType[*Error](err); ok {
		e.Maybe = false
	}
	return result, err
}
