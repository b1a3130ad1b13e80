package session

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// handlers is what a consumer knows about its right to handle messages.
type handlers struct {
	cfg *ConsumerConfig
	// needsHeartbeat says that the next heartbeat does not wait for its interval.
	needsHeartbeat bool

	validUntil model.Mono       // see call.Assignment.ValidFor
	confirmed  uint64           // puller.responses when the heartbeat that set validUntil was sent
	generation model.Generation // of the last assignment
	prompted   model.Generation // the highest one for which an assignment was requested or received
	changes    []AssignmentChange
	moving     []*ownership
	skipped    []call.PartitionOffset // as of the last assignment
	paused     bool                   // likewise

	partitions map[model.Partition]*ownership
	order      []*ownership // by first use
	last       *ownership
}

// ownership is the state of one partition. Only the fence and the running messages apply in shared mode.
type ownership struct {
	partition model.Partition
	running   []runningMessages

	fence model.Generation
	// staleUntil is the deadline of the key-ordered handlers whose messages are below the fence.
	staleUntil model.Mono

	owned     bool
	announced bool             // the last AssignmentChange was a gain
	lostBelow model.Generation // another member may have got what was delivered below it

	handover call.HandoverID // 0: the partition is not moving
	movesAt  model.Mono
	released bool // and the coordinator has responded
}

// runningMessages counts those of one generation. It is never 0.
type runningMessages struct {
	generation model.Generation
	count      int
}

func (h *handlers) of(p model.Partition) *ownership {
	if h.last != nil && h.last.partition == p {
		return h.last
	}
	o := h.partitions[p]
	if o == nil {
		o = &ownership{partition: p}
		if h.partitions == nil {
			h.partitions = map[model.Partition]*ownership{}
		}
		h.partitions[p] = o
		h.order = append(h.order, o)
	}
	h.last = o
	return o
}

func (h *handlers) endHandover(o *ownership) {
	o.handover = 0
	h.moving = slices.DeleteFunc(h.moving, func(other *ownership) bool { return other == o })
}

// announce records a change of a partition's state, if there is one.
func (h *handlers) announce(o *ownership) {
	isActive := o.owned && o.handover == 0
	awaitsHandlers := !isActive && len(o.running) > 0
	if isActive != o.announced && !awaitsHandlers {
		o.announced = isActive
		h.changes = append(h.changes, AssignmentChange{Partition: o.partition, Gained: isActive})
	}
}

func (o *ownership) hasStaleHandler() bool {
	return slices.ContainsFunc(o.running, func(r runningMessages) bool { return r.generation < o.fence })
}

func (o *ownership) countRunning() (n int) {
	for _, r := range o.running {
		n += r.count
	}
	return n
}

func (o *ownership) addRunning(g model.Generation, n int) {
	for i := range o.running {
		if o.running[i].generation != g {
			continue
		}
		o.running[i].count += n
		if o.running[i].count == 0 {
			last := len(o.running) - 1
			o.running[i] = o.running[last]
			o.running = o.running[:last]
		}
		return
	}
	o.running = append(o.running, runningMessages{generation: g, count: n})
}

// confirm follows a successful heartbeat.
func (h *handlers) confirm(beat *sentHeartbeat, validFor time.Duration) {
	h.validUntil = beat.at.Add(validFor)
	h.confirmed = beat.responses
}

// noteAssignment keeps the part of an assignment that applies in both modes.
func (h *handlers) noteAssignment(a *call.Assignment) {
	h.generation = a.Generation
	h.skipped = a.Skipped
	h.paused = a.Paused
	h.prompted = max(h.prompted, a.Generation)
}

// noteGeneration asks for the assignment when a pull shows that it has changed.
func (h *handlers) noteGeneration(g model.Generation) {
	if h.cfg.Handover && g > h.prompted {
		h.prompted = g
		h.skipped = nil // a seek can bring them back
		h.needsHeartbeat = true
	}
}

// raiseFence notes that a partition's deliveries below a generation no longer count.
func (h *handlers) raiseFence(p model.Partition, fence model.Generation) {
	o := h.of(p)
	if fence <= o.fence {
		return
	}
	// The seek came after the last confirmed heartbeat, and the coordinator waits at least that long from then.
	if !o.hasStaleHandler() {
		o.staleUntil = h.validUntil
	}
	o.fence = fence
}

// ackFenced follows an ack that came after a seek or a move. The next assignment says which it was.
func (h *handlers) ackFenced(p model.Partition, g model.Generation) {
	if h.cfg.Handover {
		h.raiseFence(p, g+1)
		h.needsHeartbeat = true
	}
}

// lose gives up a partition whose deliveries below a generation may be another member's by now.
func (h *handlers) lose(p model.Partition, below model.Generation) {
	o := h.of(p)
	o.owned = false
	o.lostBelow = max(o.lostBelow, below)
	h.endHandover(o)
	h.announce(o)
}

// gain notes a partition whose messages arrive before an assignment has named it.
func (h *handlers) gain(p model.Partition) {
	if o := h.of(p); !o.owned {
		o.owned = true
		h.announce(o)
	}
}

// start makes an admitted message running, if it is in an order with others.
func (h *handlers) start(d *Delivery) {
	if h.cfg.keepsOrder(d) {
		d.running = true
		h.of(d.Partition).addRunning(d.Generation, 1)
	}
}

// stop ends a message's running. It reports whether it was running in a partition that is moving.
func (h *handlers) stop(d *Delivery) (isMoving bool) {
	if !d.running {
		return false
	}
	d.running = false
	o := h.of(d.Partition)
	o.addRunning(d.Generation, -1)
	if d.Generation < o.fence && !o.hasStaleHandler() {
		h.needsHeartbeat = true // the coordinator may be waiting for this handler
	}
	isMoving = o.handover != 0
	if o.announced && (!o.owned || isMoving) {
		h.announce(o)
	}
	return isMoving
}

// stalePartitions lists those with a handler whose message is below the fence.
func (h *handlers) stalePartitions() (stale []model.Partition) {
	for _, o := range h.order {
		if o.hasStaleHandler() {
			stale = append(stale, o.partition)
		}
	}
	return stale
}
