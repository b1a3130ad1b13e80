package nodecmd

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/pubsub"
)

// pubsubFlags configure the Google Pub/Sub API of serve and dev.
type pubsubFlags struct {
	Pubsub           bool   `help:"Also serve the Google Cloud Pub/Sub API (gRPC and REST)."`
	PubsubPartitions uint32 `help:"Partitions of topics created through the Pub/Sub API." default:"4" least:"1"`
}

// adapter returns the value for live.Config.Adapter.
func (f *pubsubFlags) adapter() func(live.Backend) live.Adapter {
	if !f.Pubsub {
		return pubsub.Disabled
	}
	return pubsub.Config{Partitions: f.PubsubPartitions}.Adapter
}

func (f *pubsubFlags) validatePubsub() error {
	if f.PubsubPartitions > model.MaxPartitions {
		return fmt.Errorf("--pubsub-partitions must be at most %d", model.MaxPartitions)
	}
	return nil
}
