package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/node/live/internal/kafkaapi"
)

// KafkaConfig lets a node serve Kafka clients, with the node's TLS, authentication and limits.
// The zero value turns the listener off.
type KafkaConfig struct {
	// Listener accepts the clients. A node that has started closes it.
	Listener net.Listener
	// Advertise is the host:port that clients are told to use. The default is the listener's address.
	Advertise string
	// AutoCreateTopics creates a missing topic when a client that may manage it asks for its metadata.
	AutoCreateTopics bool
}

// KafkaClient returns the client's address if ctx, as passed to Config.InterceptContext, belongs
// to a Kafka request, and nil otherwise.
func KafkaClient(ctx context.Context) net.Addr { return kafkaapi.Client(ctx) }

// complete fills in the default address and validates the result.
func (c *KafkaConfig) complete() error {
	if c.Listener == nil {
		if *c != (KafkaConfig{}) {
			return errors.New("the Kafka settings need a listener")
		}
		return nil
	}
	c.Advertise = cmp.Or(c.Advertise, c.Listener.Addr().String())
	if err := connectnet.ValidateAdvertise(c.Advertise); err != nil {
		return fmt.Errorf("kafka-advertise: %w", err)
	}
	return nil
}
