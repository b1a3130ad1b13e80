package main

import (
	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file records the calls and settings that the queue load needs.

func tagOf(m *batch.Message) string {
	for _, a := range m.Attributes {
		if a.Name == tagAttribute {
			return a.Value
		}
	}
	return ""
}

func describeQueue(c *checker.Create, req *tapedeckv1.CreateSubscriptionRequest) {
	c.Attempts, c.DeadLetters = req.GetMaxDeliveryAttempts(), req.GetDeadLetterTopic()
	if req.GetMode() == tapedeckv1.Mode_MODE_SHARED {
		c.Shared, c.Lease = true, checker.Moment(sessionTimeout) // shorter than the ack deadline
	}
	if req.GetFilter() == wantedFilter {
		c.Filtered, c.Tag = true, tagWanted
	}
}

// individualAcks returns one operation per partition, in the order of the response's results.
func individualAcks(req *tapedeckv1.AckRequest) (ops []checker.Op) {
	byPartition := map[uint32]*checker.Ack{}
	for _, list := range req.GetOffsets() {
		ack := byPartition[list.GetPartition()]
		if ack == nil {
			ack = &checker.Ack{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember()),
				Generation: model.Generation(req.GetGeneration()), Partition: model.Partition(list.GetPartition())}
			byPartition[list.GetPartition()] = ack
			ops = append(ops, checker.Op{Ack: ack})
		}
		for _, o := range list.GetOffsets() {
			ack.Offsets = append(ack.Offsets, model.Offset(o))
		}
	}
	return ops
}

// nack records one operation per message.
func (t *tap) nack(req *tapedeckv1.NackRequest) ending {
	var ops []checker.Op
	for _, list := range req.GetOffsets() {
		for _, o := range list.GetOffsets() {
			ops = append(ops, checker.Op{Nack: &checker.Nack{Subscription: req.GetSubscription(),
				Member: model.MemberID(req.GetMember()), Generation: model.Generation(req.GetGeneration()),
				Partition: model.Partition(list.GetPartition()), Offset: model.Offset(o), Sequence: req.GetNackSequence()}})
		}
	}
	first := t.r.invoke(t.id, ops)
	return func(_ any, e *model.Error) {
		if e != nil && len(ops) > 1 { // the error may apply to only some of the messages
			e = &model.Error{Code: model.Unknown}
		}
		for i := range ops {
			t.r.answer(first+i, e, nil)
		}
	}
}

func (t *tap) leave(req *tapedeckv1.LeaveSubscriptionRequest) ending {
	op := checker.Op{Leave: &checker.Leave{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember())}}
	return one(t, op, func(*checker.Op, *tapedeckv1.LeaveSubscriptionResponse) {})
}
