//go:build integration

package kafkaclients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func (c *cluster) dial() *kafkatest.Conn {
	socket := must(new(net.Dialer).DialContext(c.context(), "tcp", c.brokers[0]))
	c.t.Cleanup(func() { _ = socket.Close() })
	return &kafkatest.Conn{Conn: socket}
}

// remembered describes all that a client keeps from its responses about the topic t and the group g.
func (c *cluster) remembered() (description string) {
	c.eventually(c.context(), func() error {
		metadata := kafkatest.Metadata("t")
		fetch := kafkatest.Fetch("t", 0) // it asks for a session
		requests := []kmsg.Request{&kmsg.ApiVersionsRequest{}, metadata, fetch, kafkatest.ListOffsets("t", -1),
			&kmsg.OffsetFetchRequest{Version: 5, Group: "g"}}
		conn := c.dial()
		description = ""
		for _, req := range requests {
			resp, err := conn.Call(req)
			if err != nil {
				return err
			}
			part, err := rememberedOf(resp)
			if err != nil {
				return err
			}
			description += part + "\n"
		}
		return nil
	})
	return description
}

func rememberedOf(resp kmsg.Response) (string, error) {
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		// Clients need an epoch to send this request.
		isHarmless := func(api kmsg.ApiVersionsResponseApiKey) bool { return api.ApiKey == kmsg.OffsetForLeaderEpoch.Int16() }
		return fmt.Sprint("versions ", slices.DeleteFunc(resp.ApiKeys, isHarmless)), nil
	case *kmsg.MetadataResponse:
		if len(resp.Topics[0].Partitions) > 0 && resp.Topics[0].Partitions[0].ErrorCode == 0 {
			return fmt.Sprint("leader's epoch ", resp.Topics[0].Partitions[0].LeaderEpoch), nil
		}
	case *kmsg.FetchResponse:
		var batch kmsg.RecordBatch
		if batch.ReadFrom(resp.Topics[0].Partitions[0].RecordBatches) == nil {
			return fmt.Sprint("batch's epoch ", batch.PartitionLeaderEpoch, ", session ", resp.SessionID != 0), nil
		}
	case *kmsg.ListOffsetsResponse:
		if p := resp.Topics[0].Partitions[0]; p.ErrorCode == 0 {
			return fmt.Sprint("offset's epoch ", p.LeaderEpoch), nil
		}
	case *kmsg.OffsetFetchResponse:
		if len(resp.Topics) > 0 {
			return fmt.Sprint("commit's epoch ", resp.Topics[0].Partitions[0].LeaderEpoch), nil
		}
	}
	return "", fmt.Errorf("the response is incomplete: %+v", resp)
}

func TestIntegrationClientsLearnNothingNewBeforeFinalization(t *testing.T) {
	for _, version := range []int{3, 4} {
		t.Run(fmt.Sprint("v", version), func(t *testing.T) {
			t.Parallel()
			c := launchRelease(t, fmt.Sprint("../../bin/tapedeck-v", version), false)
			c.createTopic("t", 1)
			c.fill("t", 1, "a")
			must(c.dial().Call(kafkatest.Commit("g", "t", 0, 1)))
			released := c.remembered()

			c.Stop()
			c.Bin = "../../bin/tapedeck"
			check(t, c.Start(c.context()))
			if got := c.remembered(); got != released {
				t.Errorf("got:\n%s\nThe release had:\n%s", got, released)
			}

			// The client must connect again to learn of the requests of cluster version 6.
			old := c.dial()
			must(old.Call(&kmsg.ApiVersionsRequest{}))
			c.eventually(c.context(), func() error { return c.CLI().RunAll(c.context(), "cluster upgrade") })
			must(old.Call(kafkatest.Metadata("t")))
			if _, err := old.Call(kafkatest.Metadata("t")); err == nil {
				t.Error("the connection has outlived its first Metadata request after the upgrade")
			}
			if got := c.remembered(); got == released {
				t.Errorf("nothing has changed after the upgrade:\n%s", got)
			}
		})
	}
}

func TestIntegrationShareGroupsFailQuicklyBeforeFinalization(t *testing.T) {
	c := launchRelease(t, "../../bin/tapedeck-v5", false)
	c.createTopic("t", 1)
	c.Stop()
	c.Bin = "../../bin/tapedeck"
	check(t, c.Start(c.context()))
	ctx, cancel := context.WithTimeout(t.Context(), quickly)
	defer cancel()
	err := c.franz(kgo.ShareGroup("s"), kgo.ConsumeTopics("t")).PollFetches(ctx).Err()
	if !errors.Is(err, kerr.UnsupportedVersion) {
		t.Errorf("a member of a share group got %v", err)
	}
}
