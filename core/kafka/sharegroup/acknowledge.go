package sharegroup

import (
	"cmp"
	"math"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// AckType says what a consumer has done with a record. The numbers are Kafka's.
type AckType = int8

// Types of acknowledgement.
const (
	Gap AckType = iota
	Accept
	Release
	Reject
	Renew
)

// Batch acknowledges the offsets from First to Last, inclusive. It has one type for all, or one for each.
type Batch struct {
	First, Last int64
	Types       []AckType
}

// PartitionAcks are a request's acknowledgements for one partition.
type PartitionAcks struct {
	Partition model.Partition
	Batches   []Batch
}

var (
	// ErrNotAcquired is the error for a record that the consumer does not hold.
	ErrNotAcquired = kafka.Errorf(kafka.InvalidRecordState,
		"the consumer has not acquired the record, or its lock has expired")

	errNoRenewal = kafka.Errorf(kafka.InvalidRecordState, "share.renew.acknowledge.enable is false for this group")
	errNoReject  = kafka.Errorf(kafka.InvalidRecordState, "the record was released instead of rejected, because its "+
		"subscription has no dead-letter topic and does not drop messages")
	errThrottled = kafka.Errorf(kafka.RequestTimedOut,
		"too many records are acknowledged ahead of an earlier one; acknowledge that first")
)

// Validate checks the form of acknowledgements. mayRenew says that the request has announced a renewal.
func Validate(batches []Batch, mayRenew bool) *kafka.Error {
	previous := int64(-1)
	for _, b := range batches {
		isOneForEach := int64(len(b.Types))-1 == b.Last-b.First
		switch {
		case b.First <= previous || b.Last < b.First || b.Last == math.MaxInt64:
			return kafka.Errorf(kafka.InvalidRequest, "the acknowledged offsets must ascend")
		case len(b.Types) != 1 && !isOneForEach:
			return kafka.Errorf(kafka.InvalidRequest, "a batch must have one acknowledgement type, or one for each offset")
		}
		for _, t := range b.Types {
			if t < Gap || t > Renew || (t == Renew && !mayRenew) {
				return kafka.Errorf(kafka.InvalidRequest, "acknowledgement type %d is not allowed in this request", t)
			}
		}
		previous = b.Last
	}
	return nil
}

// Acknowledgement is a request's acknowledgements in progress. The caller makes the Calls in any order, passes each
// outcome to Record, and then calls Finish.
type Acknowledgement struct {
	Calls []call.Client

	consumer   *Consumer
	began      model.Mono
	partitions map[model.Partition]*acknowledged
	index      map[callKey]int     // in Calls
	named      [][]model.Partition // by each of Calls
}

// acknowledged is the state of one partition's acknowledgements.
type acknowledged struct {
	ended, renewed []lease
	err            *kafka.Error
}

// callKey tells the calls apart. Only an Ack has a result for each partition, so only that can name several.
type callKey struct {
	kind       AckType
	generation model.Generation
	partition  model.Partition
}

// run is a part of a lease with what happens to it.
type run struct {
	lease
	kind AckType
}

// Acknowledge plans the calls for valid acknowledgements of distinct partitions.
func (c *Consumer) Acknowledge(acks []PartitionAcks, now model.Mono) *Acknowledgement {
	a := &Acknowledgement{consumer: c, began: now, partitions: map[model.Partition]*acknowledged{},
		index: map[callKey]int{}}
	for _, p := range acks {
		runs, err := c.resolve(p, now)
		a.partitions[p.Partition] = &acknowledged{err: err}
		for _, r := range runs {
			a.add(p.Partition, r)
		}
	}
	return a
}

// resolve returns the leases that a partition's acknowledgements name, or an error and none.
func (c *Consumer) resolve(acks PartitionAcks, now model.Mono) (runs []run, err *kafka.Error) {
	for _, b := range acks.Batches {
		for i := 0; i < len(b.Types); {
			kind, from := b.Types[i], model.Offset(b.First)+model.Offset(i)
			for i < len(b.Types) && b.Types[i] == kind {
				i++
			}
			to := model.Offset(b.First) + model.Offset(i)
			if len(b.Types) == 1 {
				to = model.Offset(b.Last) + 1
			}
			parts, isHeld := c.held[acks.Partition].covering(from, to, now)
			switch {
			case !isHeld:
				return nil, ErrNotAcquired
			case kind == Renew && !c.allowsRenewal:
				return nil, errNoRenewal
			}
			for _, l := range parts {
				runs = append(runs, run{l, kind})
			}
		}
	}
	return runs, nil
}

func (a *Acknowledgement) add(p model.Partition, r run) {
	state := a.partitions[p]
	if r.kind == Renew {
		state.renewed = append(state.renewed, r.lease)
	} else {
		state.ended = append(state.ended, r.lease)
	}
	if r.kind == Reject && !a.consumer.mayReject {
		state.err = errNoReject
	}
	key := callKey{kind: r.kind, generation: r.generation}
	if r.kind != Accept {
		key.partition = p
	}
	at, exists := a.index[key]
	if !exists {
		at = len(a.Calls)
		a.index[key] = at
		a.Calls = append(a.Calls, a.consumer.newCall(r.kind, r.generation))
		a.named = append(a.named, nil)
	}
	if named := a.named[at]; len(named) == 0 || named[len(named)-1] != p {
		a.named[at] = append(named, p)
	}
	switch c := a.Calls[at].(type) {
	case *call.Ack:
		c.Offsets, c.Deliveries = r.appendTo(c.Offsets, c.Deliveries, p)
	case *call.Nack:
		c.Offsets, c.Deliveries = r.appendTo(c.Offsets, c.Deliveries, p)
	case *call.ExtendLease:
		c.Offsets, c.Deliveries = r.appendTo(c.Offsets, c.Deliveries, p)
	default:
		assert.That(false, "an acknowledgement consists of acks, nacks and extensions")
	}
}

func (c *Consumer) newCall(kind AckType, generation model.Generation) call.Client {
	switch kind {
	case Accept:
		return &call.Ack{Subscription: c.subscription, Member: c.member, Generation: generation, WhileLeased: true}
	case Renew:
		return &call.ExtendLease{Subscription: c.subscription, Member: c.member, Generation: generation,
			Extension: c.lockDuration}
	}
	nack := &call.Nack{Subscription: c.subscription, Member: c.member, Generation: generation}
	switch {
	case kind == Gap: // Kafka would drop the record, but every acquired offset here has a message
		nack.Unsent = true
	case kind == Reject && c.mayReject:
		nack.Reject = true
	case kind == Reject:
		nack.Error = "rejected by a share consumer, but the subscription has no dead-letter topic"
	}
	return nack
}

// Record takes the outcome of the call with an index.
func (a *Acknowledgement) Record(index int, result call.ClientResult, err *model.Error) {
	if err != nil {
		for _, p := range a.named[index] {
			a.fail(p, ackError(err))
		}
		return
	}
	acked, isAck := result.(*call.AckCallResult)
	if !isAck {
		return
	}
	for _, r := range acked.Results {
		if r.Err != nil {
			a.fail(r.Partition, ackError(r.Err))
		}
	}
	for _, refused := range acked.Refused {
		if refused.Why == call.RefusedEnded {
			a.fail(refused.Partition, ErrNotAcquired)
		} else {
			a.fail(refused.Partition, errThrottled)
		}
	}
}

// fail prefers an error after which the client tries again, because some of the records may still be acquired.
func (a *Acknowledgement) fail(p model.Partition, err *kafka.Error) {
	state := a.partitions[p]
	if err.Code == kafka.RequestTimedOut {
		state.err = err
	}
	state.err = cmp.Or(state.err, err)
}

func ackError(err *model.Error) *kafka.Error {
	code := kafka.RequestTimedOut
	switch err.Code {
	case model.PermissionDenied:
		code = kafka.TopicAuthorizationFailed
	case model.FailedPrecondition, model.NotFound, model.InvalidArgument: // the lease or its subscription has ended
		code = kafka.InvalidRecordState
	default:
	}
	return &kafka.Error{Code: code, Message: err.Message}
}

// Err returns the outcome of a partition's acknowledgements.
func (a *Acknowledgement) Err(p model.Partition) *kafka.Error { return a.partitions[p].err }

// Finish updates the consumer.
func (a *Acknowledgement) Finish() {
	c := a.consumer
	hasEnded, hasEndedOld := false, false
	for p, state := range a.partitions { // order: partitions are independent
		if state.err != nil {
			c.held[p].abandon()
		}
		if mayRetry := state.err != nil && state.err.Code == kafka.RequestTimedOut; mayRetry {
			continue
		}
		held := c.held[p]
		// A fetch of the same session may have acquired the records again in the meantime.
		for _, ended := range state.ended {
			hasEnded = true
			hasEndedOld = hasEndedOld || ended.isOld(a.began)
			for _, l := range held.stillHeld(ended) {
				held = held.remove(l.from, l.to)
			}
		}
		for _, renewed := range state.renewed {
			renewed.expires = a.began.Add(c.lockDuration)
			for _, l := range held.stillHeld(renewed) {
				held = held.put(renewed.cut(l.from, l.to))
			}
		}
		c.set(p, held)
	}
	if hasEnded {
		c.wasQuick = !hasEndedOld
	}
}
