package kafkaapi_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func TestAShareGroupThatStartsDuringAnOutageSkipsNothing(t *testing.T) {
	c := start(t, 3)
	must(c.native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "u", Partitions: 3, Replicas: 1}))
	healthy := int32(-1)
	eventually(t, "n1 has a partition", func() bool {
		resp := c.metadata("u")
		n1 := slices.IndexFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool {
			return strings.HasSuffix(c.addresses["n1"], ":"+strconv.Itoa(int(b.Port)))
		})
		for _, p := range resp.Topics[0].Partitions {
			if p.Leader == resp.Brokers[n1].NodeID {
				healthy = p.Partition
			}
		}
		return healthy >= 0
	})
	c.produce(kafkatest.Produce("u", healthy, kafkatest.Plain("before")), 0, 0)
	m := c.shareMember("a", healthy)
	m.topic = c.topicID("u")
	equal(t, "the stop", c.Stop("n3"), nil)

	join := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: m.id, SubscribedTopicNames: []string{"u"}}
	eventually(t, "the member joins", func() bool {
		return call[*kmsg.ShareGroupHeartbeatResponse](m.conn, join).ErrorCode == 0
	})
	fetch := func() *kmsg.ShareFetchResponse { return call[*kmsg.ShareFetchResponse](m.conn, m.request(10)) }
	eventually(t, "a fetch fails without waiting for a leader", func() bool {
		reason := text(fetch().Topics[0].Partitions[0].ErrorMessage)
		return strings.Contains(reason, "has no reachable leader") && !strings.Contains(reason, "waited")
	})
	found := must(c.native.GetGroup(t.Context(), "g")).GetGroup().GetDiagnosis()
	equal(t, "an alarm: "+found.GetSummary(), found.GetAlarm() && strings.Contains(found.GetSummary(), "of u is"), true)

	c.produce(kafkatest.Produce("u", healthy, kafkatest.Plain("meanwhile")), 0, 1)
	equal(t, "the restart", c.Restart("n3"), nil)
	var resp *kmsg.ShareFetchResponse
	eventually(t, "a fetch has records", func() bool {
		resp = fetch()
		return len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].AcquiredRecords) > 0
	})
	equal(t, "the records", m.format(resp), "meanwhile#1")
}
