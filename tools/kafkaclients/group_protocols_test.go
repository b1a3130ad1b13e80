//go:build integration

package kafkaclients

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// A client remembers the advertised requests, and no node of a release can refuse these.
func TestIntegrationGroupProtocolsAreAdvertisedOnceRollbackEnds(t *testing.T) {
	t.Parallel()
	c := launchRelease(t, "../../bin/tapedeck-v3", false)
	heartbeats := func() (count int) {
		socket := must(new(net.Dialer).DialContext(c.context(), "tcp", c.brokers[0]))
		defer func() { _ = socket.Close() }()
		resp := must((&kafkatest.Conn{Conn: socket}).Call(&kmsg.ApiVersionsRequest{})).(*kmsg.ApiVersionsResponse)
		for _, api := range resp.ApiKeys {
			if slices.Contains([]kmsg.Key{kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat}, kmsg.Key(api.ApiKey)) {
				count++
			}
		}
		return count
	}
	c.Stop()
	c.Bin = "../../bin/tapedeck"
	check(t, c.Start(c.context()))
	if got := heartbeats(); got != 0 {
		t.Errorf("%d are advertised while the cluster can roll back", got)
	}
	c.eventually(c.context(), func() error { return c.CLI().RunAll(c.context(), "cluster upgrade") })
	c.eventually(c.context(), func() error {
		if got := heartbeats(); got != 2 {
			return fmt.Errorf("%d are advertised after the upgrade", got)
		}
		return nil
	})
}

// franz-go falls back until the upgrade is finalized, so its next deploy mixes the protocols.
func TestIntegrationADeployAfterAnUpgradeConvertsAGroup(t *testing.T) {
	t.Parallel()
	c := launchRelease(t, "../../bin/tapedeck-v5", false)
	c.createTopic("t", 4)
	join := func(members int) *kgo.Client {
		member := c.franz(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.ServerSideBalancer())
		c.awaitGroup("g", func(g *group) bool { return stable(g, members) })
		return member
	}
	// share checks the group's assignor, and that the members divide a new record of each partition.
	share := func(assignor string, members ...*kgo.Client) {
		t.Helper()
		c.awaitGroup("g", func(g *group) bool { return stable(g, len(members)) && g.Group.Protocol == assignor })
		c.fill("t", 4, assignor)
		for _, member := range members {
			c.expect(member, 4/len(members), assignor)
		}
	}
	c.Stop()
	c.Bin = "../../bin/tapedeck"
	check(t, c.Start(c.context()))
	old := join(1)
	share("cooperative-sticky", old)
	c.eventually(c.context(), func() error { return c.CLI().RunAll(c.context(), "cluster upgrade") })
	deployed := join(2)
	share("uniform", old, deployed)
	deployed.Close()
	share("cooperative-sticky", old)
	deployed = join(2)
	old.Close()
	share("uniform", deployed)
}
