package workload

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// lateHeartbeat is a Kafka member's last heartbeat that timed out. A slow node can forward it afterwards. If it is a
// join, or looks like the retry after a lost response, it can raise the member's epoch, as in Kafka.
type lateHeartbeat struct{ sender call.GroupMemberRef }

// noteFailure takes a heartbeat that has failed.
func (l *lateHeartbeat) noteFailure(q *call.ConsumerHeartbeat, err *model.Error) {
	if err.Code == model.DeadlineExceeded {
		l.sender = q.GroupMemberRef
	}
}

// excuses reports whether the heartbeat explains a member's removal. It explains only one.
func (l *lateHeartbeat) excuses(w *world.World, member call.GroupMemberRef, removal *model.Error) bool {
	isOfEarlierEpoch := l.sender.Member == member.Member && l.sender.Generation < member.Generation
	l.sender = call.GroupMemberRef{}
	return w.Excused(world.HeartbeatArrivesLate, isOfEarlierEpoch && kafka.GroupCode(removal) == kafka.FencedMemberEpoch)
}
