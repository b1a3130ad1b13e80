package outbox

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
)

// A relay is in one of two states. Safety does not depend on the times.
//
//	standby -> active   the relay row has no owner, or has not changed for takeoverTime
//	active -> standby   its change of the row fails; or it resigns, after an error or when it stops

const (
	// pollInterval is how often the active relay looks for rows in an empty table.
	pollInterval = 100 * time.Millisecond
	// heartbeatInterval is how often it changes the relay row while it has nothing to record.
	heartbeatInterval = time.Second
	// standbyInterval is how often the other relays read that row.
	standbyInterval = 500 * time.Millisecond
	takeoverTime    = 5 * time.Second
	// errorPause follows an error. It lets a standby take over.
	errorPause = 2 * standbyInterval
	// resignTimeout bounds how long a relay that stops waits for the database.
	resignTimeout = 2 * time.Second
	// recheckInterval is how long refused rows wait, and how long a topic's settings are cached.
	recheckInterval = 10 * time.Second

	// The rows of a round adapt to their size, because the database sends all that a query asks for.
	firstRoundRows = 64
	maxRoundRows   = 8192
	// maxRoundBytes lets any round fit into one batch. A larger message has a round of its own.
	maxRoundBytes = 4 << 20
)

// Relay publishes the committed messages and deletes their rows, until ctx ends. After an error, it calls
// Config.OnError and tries again.
//
// Any number of processes may run it, with the same principal. One of them is active. Another takes over within a
// second after that one stops, and within six seconds after it dies or freezes.
func (o *Outbox) Relay(ctx context.Context, c *client.Client) {
	id := newToken()
	for ctx.Err() == nil {
		state, err := o.awaitTurn(ctx, id)
		if err == nil {
			err = newRelay(o, c, state).run(ctx)
		}
		if errors.Is(err, errReplaced) {
			continue
		}
		if ctx.Err() == nil {
			o.onError(err)
		}
		resigning, cancel := context.WithTimeout(context.WithoutCancel(ctx), resignTimeout)
		_ = o.tables.resign(resigning, id) // otherwise the others wait for takeoverTime
		cancel()
		clientinfo.Sleep(ctx, errorPause)
	}
}

func newToken() int64 { return 1 + rand.Int64N(math.MaxInt64) }

// awaitTurn is the standby state. It returns the relay row once it has become the owner.
func (o *Outbox) awaitTurn(ctx context.Context, id int64) (relayState, error) {
	var token int64
	var changedAt time.Time
	for {
		state, err := o.tables.readState(ctx)
		if err != nil {
			return relayState{}, err
		}
		if state.token != token {
			token = state.token
			changedAt = time.Now()
		}
		if state.owner == 0 || state.owner == id || time.Since(changedAt) >= takeoverTime {
			state.owner = id
			err := o.tables.writeState(ctx, &state)
			return state, err
		}
		if !clientinfo.Sleep(ctx, standbyInterval) {
			return relayState{}, ctx.Err()
		}
	}
}

// relay is the active state.
type relay struct {
	outbox *Outbox
	tables *tables
	broker *broker
	holds  holds

	state     relayState
	isChanged bool // the relay row has batches that state no longer has
	writtenAt time.Time

	roundRows int
	ahead     *page // the next round's rows, if they were read during the last round
}

func newRelay(o *Outbox, c *client.Client, state relayState) *relay {
	for _, b := range state.batches {
		b.mayBeStored = true
	}
	return &relay{
		outbox:    o,
		tables:    o.tables,
		broker:    newBroker(c, state.producer),
		state:     state,
		writtenAt: time.Now(),
		roundRows: firstRoundRows,
	}
}

// run returns only with an error.
func (r *relay) run(ctx context.Context) error {
	for {
		isBusy, err := r.round(ctx)
		if err != nil {
			return err
		}
		if !isBusy && !clientinfo.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// round reports whether it has found work.
func (r *relay) round(ctx context.Context) (bool, error) {
	found, err := r.read(ctx)
	if err != nil {
		return false, err
	}
	hasBacklog := r.resize(found)
	heldBefore := r.holds.count()
	filter := r.filter()
	added, err := r.plan(ctx, found.rows)
	if err != nil {
		return false, err
	}
	hasNewHolds := r.holds.count() > heldBefore
	if !hasNewHolds {
		r.holds.startWaiting()
	}
	if err := r.record(ctx, added); err != nil {
		return false, err
	}

	var reading sync.WaitGroup
	var ahead *page
	if hasBacklog && !hasNewHolds {
		last, limit := found.rows[len(found.rows)-1].id, r.roundRows
		reading.Go(func() {
			// After an error, the next round reads by itself.
			if next, err := r.tables.readAfter(ctx, last, filter, limit); err == nil && len(next.rows) > 0 {
				ahead = &next
			}
		})
	}
	stored, isComplete, err := r.publish(ctx)
	if err == nil {
		err = r.tables.deleteRows(ctx, stored)
	}
	reading.Wait()
	if isComplete {
		r.ahead = ahead
	}
	return len(stored) > 0 || hasNewHolds, err
}

// filter excludes the rows that are held, and those of topics with a recorded batch.
func (r *relay) filter() condition {
	var busy []string
	for _, b := range r.state.batches {
		busy = append(busy, b.Topic)
	}
	return r.holds.condition(busy)
}

// read returns the oldest rows that can be published.
func (r *relay) read(ctx context.Context) (page, error) {
	ahead := r.ahead
	r.ahead = nil
	if r.holds.releaseIfDue() || ahead == nil {
		return r.tables.readAfter(ctx, 0, r.filter(), r.roundRows)
	}
	// A transaction that committed late can have an earlier row of a key that was read ahead.
	first, err := r.tables.readAfter(ctx, 0, r.filter(), 1)
	if err != nil {
		return page{}, err
	}
	if len(first.rows) == 1 && first.rows[0].id == ahead.rows[0].id {
		return *ahead, nil
	}
	return r.tables.readAfter(ctx, 0, r.filter(), r.roundRows)
}

// resize sets the size of the next round, and reports whether this one is full.
func (r *relay) resize(found page) bool {
	switch {
	case found.isCut:
		r.roundRows = len(found.rows)
	case len(found.rows) >= r.roundRows:
		r.roundRows = min(2*r.roundRows, maxRoundRows)
	default:
		return false
	}
	return true
}

// record adds batches to the relay row, and removes those that have ended.
func (r *relay) record(ctx context.Context, added []*recordedBatch) error {
	// A relay that cannot reach the broker sends no heartbeat, so that another one tries.
	isFailing := slices.ContainsFunc(r.state.batches, func(b *recordedBatch) bool { return b.failures > 0 })
	needsHeartbeat := !isFailing && time.Since(r.writtenAt) >= heartbeatInterval
	if len(added) == 0 && !r.isChanged && !needsHeartbeat {
		return nil
	}
	r.state.batches = append(r.state.batches, added...)
	r.isChanged = false
	r.writtenAt = time.Now()
	return r.tables.writeState(ctx, &r.state)
}

func (r *relay) reportRow(id int64, topic string, err error) {
	r.outbox.onError(&RowError{Table: r.tables.name, ID: id, Topic: topic, Err: err})
}
