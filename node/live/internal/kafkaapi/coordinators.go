package kafkaapi

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
)

// The key types of FindCoordinator.
const groupKey, transactionKey = 0, 1

// coordinator spreads groups over the brokers. Any broker works, because gateways forward.
func (b *brokers) coordinator(group string) call.BrokerStatus {
	return b.Usable[xxhash.Sum64String(group)%uint64(len(b.Usable))]
}

func (r *request) findCoordinator(req *kmsg.FindCoordinatorRequest, resp *kmsg.FindCoordinatorResponse) {
	keys := req.CoordinatorKeys
	isBatched := req.Version >= 4
	if !isBatched {
		keys = []string{req.CoordinatorKey}
	}
	var refusal *kafka.Error
	switch req.CoordinatorType {
	case groupKey:
	case transactionKey:
		refusal = errTransactions
		r.noteTransactions()
	default:
		refusal = kafka.Errorf(kafka.InvalidRequest, "Tapedeck has coordinators only for consumer groups")
	}
	routing, b := r.routing(&call.GetRouting{})
	if b == nil && refusal == nil {
		r.sendElsewhere(errNoQuorum)
		return
	}
	code, message := r.fail(refusal)
	resp.Coordinators = make([]kmsg.FindCoordinatorResponseCoordinator, len(keys))
	for i, key := range keys {
		out := &resp.Coordinators[i]
		*out = kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1, ErrorCode: code, ErrorMessage: message}
		if refusal != nil {
			continue
		}
		broker := b.coordinator(key)
		if routing.Isolated {
			// A refusal would also move the client. But without a quorum all nodes would refuse, and KafkaJS stops for good.
			broker = r.server.otherBroker(b.Usable)
		}
		out.NodeID = broker.ID
		out.Host, out.Port = hostPort(broker)
	}
	if !isBatched {
		only := resp.Coordinators[0]
		resp.ErrorCode, resp.ErrorMessage = only.ErrorCode, only.ErrorMessage
		resp.NodeID, resp.Host, resp.Port = only.NodeID, only.Host, only.Port
	}
}

// otherBroker returns each of the other nodes in turn, because an isolated node cannot know which of them is up.
func (s *Server) otherBroker(all []call.BrokerStatus) call.BrokerStatus {
	others := slices.DeleteFunc(slices.Clone(all), func(b call.BrokerStatus) bool { return b.Node == s.node.Engine.ID() })
	if len(others) == 0 {
		return all[0]
	}
	return others[s.referrals.Add(1)%uint64(len(others))]
}
