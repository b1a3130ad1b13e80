package engine

import (
	"context"

	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
)

// Client is the unit of fairness: a principal, or a connection that has none. The zero value is the node itself.
type Client struct {
	principal string
	conn      *connlimit.Conn
}

// Principal returns the client that all connections of a principal are.
func Principal(name string) Client { return Client{principal: name} }

type clientKey struct{}

// WithClient returns a context whose requests are charged to client.
func WithClient(ctx context.Context, client Client) context.Context {
	return context.WithValue(ctx, clientKey{}, client)
}

// ClientOf returns the client that WithClient has set, or else the connection of ctx.
func ClientOf(ctx context.Context) Client {
	if client, ok := ctx.Value(clientKey{}).(Client); ok {
		return client
	}
	return Client{conn: connlimit.FromContext(ctx)}
}
