//go:build integration

package oracle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// normalizeShare removes from a response about share groups what the protocol leaves to the broker.
func (s *sequence) normalizeShare(resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.ShareFetchResponse:
		for i := range resp.Topics {
			t := &resp.Topics[i]
			for j := range t.Partitions {
				normalizeAcquired(&t.Partitions[j])
			}
			t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.ShareFetchResponseTopicPartition) bool {
				return p.ErrorCode == 0 && p.AcknowledgeErrorCode == 0 && len(p.AcquiredRecords) == 0
			})
		}
	case *kmsg.ShareGroupHeartbeatResponse:
		resp.MemberEpoch = min(resp.MemberEpoch, 1)
		if resp.Assignment != nil {
			for _, t := range resp.Assignment.TopicPartitions {
				slices.Sort(t.Partitions)
			}
		}
	case *kmsg.ShareGroupDescribeResponse:
		for i := range resp.Groups {
			normalizeShareGroup(&resp.Groups[i])
		}
	case *kmsg.ListConfigResourcesResponse:
		resp.ConfigResources = slices.DeleteFunc(resp.ConfigResources,
			func(r kmsg.ListConfigResourcesResponseConfigResource) bool {
				return !strings.HasPrefix(r.Name, s.prefix)
			})
	}
}

func normalizeShareGroup(g *kmsg.ShareGroupDescribeResponseGroup) {
	g.GroupEpoch, g.AssignmentEpoch = 0, 0
	for i := range g.Members {
		g.Members[i].MemberEpoch = 0
		for _, t := range g.Members[i].Assignment.TopicPartitions {
			slices.Sort(t.Partitions)
		}
	}
}

// normalizeAcquired gives each acquired offset a range of its own, and replaces the batches with the values of those
// offsets. A client would discard an acquired offset that the batches lack.
func normalizeAcquired(p *kmsg.ShareFetchResponseTopicPartition) {
	records, err := kafkatest.Records(p.Records)
	values := map[int64][]byte{}
	for _, r := range records {
		values[r.Offset] = r.Value
	}
	ranges := p.AcquiredRecords
	p.Records, p.AcquiredRecords = nil, nil
	if err != nil {
		p.Records = []byte(err.Error())
	}
	for _, r := range ranges {
		for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
			p.Records = fmt.Appendf(p.Records, "%d=%s ", offset, values[offset])
			p.AcquiredRecords = append(p.AcquiredRecords, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
				FirstOffset: offset, LastOffset: offset, DeliveryCount: r.DeliveryCount})
		}
	}
}
