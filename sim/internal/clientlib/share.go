package clientlib

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The listener's side of a share session is production code: sharegroup.Consumer. This file adds the client's side.

// ShareRecords returns the records of a response in the order in which the listener lists them.
func ShareRecords(result *call.PullResult, isKeyOrdered bool) (records []Message) {
	for _, acquired := range sharegroup.ByPartition(result) {
		records = append(records, Messages(result, acquired.Ranges, isKeyOrdered)...)
	}
	return records
}

// ShareAcks returns a client's acknowledgements of records that are in the order of ShareRecords.
func ShareAcks[M Tracked](records []M, verdict func(M) sharegroup.AckType) (acks []sharegroup.PartitionAcks) {
	for _, r := range records {
		at := r.message().At
		if len(acks) == 0 || acks[len(acks)-1].Partition != at.Partition {
			acks = append(acks, sharegroup.PartitionAcks{Partition: at.Partition})
		}
		p, offset := &acks[len(acks)-1], int64(at.Offset)
		if len(p.Batches) == 0 || p.Batches[len(p.Batches)-1].Last+1 != offset {
			p.Batches = append(p.Batches, sharegroup.Batch{First: offset})
		}
		b := &p.Batches[len(p.Batches)-1]
		b.Last = offset
		b.Types = append(b.Types, verdict(r))
	}
	return acks
}

// CompleteAcks sends the calls of an acknowledgement, and runs done when it has the result of each partition.
func CompleteAcks(pending *sharegroup.Acknowledgement, send func(call.Client, world.Answer), done func()) {
	open := len(pending.Calls)
	finishIfComplete := func() {
		if open == 0 {
			pending.Finish()
			done()
		}
	}
	finishIfComplete() // expired locks need no call
	for i, q := range pending.Calls {
		send(q, func(result call.ClientResult, err *model.Error) {
			pending.Record(i, result, err)
			open--
			finishIfComplete()
		})
	}
}
