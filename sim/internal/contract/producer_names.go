package contract

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// namesRun passes the limits on producer names and on a partition's producers. Partition 0 takes numbered batches,
// as a client of any release sends them. Partition 1 takes the messages of the client library.
type namesRun struct {
	*cluster
	limit     int // of names
	libraries []*session.Producer
	batches   int          // in partition 0
	next      model.Offset // of partition 1

	reservesEpochs bool
}

// numberedProducer counts its batches itself.
type numberedProducer struct {
	name string
	*call.OpenProducerCallResult
	offsets []int // the numbers of its batches in the partition
}

func producerNames(c *cluster) {
	r := &namesRun{cluster: c, limit: 12 + c.rand.IntN(12)}
	c.options.Limits.MaxProducerNames, c.options.Limits.MaxProducers = r.limit, 6
	c.start(2)
	r.reservesEpochs = c.Stream("reserved epochs").IntN(3) == 0
	random.Pick(c.rand, r.randomNamesGoFirst, r.unusedNamesGoNext)()
	random.Pick(c.rand, r.idleProducerKeepsItsLastBatches, r.fenceOutlastsItsProducer)()
}

func (r *namesRun) randomName() string {
	return fmt.Sprintf("%s-%016x", random.Pick(r.rand, "go", "js"), r.rand.Uint64())
}

func (r *namesRun) chosenName() string { return fmt.Sprintf("pod-%x", r.rand.Uint64()) }

// flood opens twice as many names as the catalog holds, while some producers go on publishing.
func (r *namesRun) flood(name func() string, running ...*numberedProducer) {
	restartAt := r.rand.IntN(2 * r.limit)
	for i := range 2 * r.limit {
		r.openProducer(name())
		for _, p := range running {
			r.send(p)
		}
		if i == restartAt {
			r.disrupt()
		}
	}
	names := r.names()
	r.require(names.Chosen+names.Random <= r.limit, "the catalog has too many names: %+v", names)
}

func (r *namesRun) names() meta.NameCounts {
	r.checkIdle()
	return r.anyNode().Host.Shard().Load().ProducerNames
}

func (r *namesRun) open(name string) *numberedProducer {
	return &numberedProducer{name: name, OpenProducerCallResult: r.openProducer(name)}
}

func (r *namesRun) send(p *numberedProducer) {
	r.stored(numbered(p.OpenProducerCallResult, len(p.offsets)), r.batches, false)
	p.offsets = append(p.offsets, r.batches)
	r.batches++
}

// takeOver opens a producer's name with a fence, and requires that the producer is refused.
func (r *namesRun) takeOver(old *numberedProducer) {
	r.must(&call.OpenProducerCall{Name: old.name, Fence: true, Topic: "t", Partitions: []model.Partition{0}})
	r.refused(model.ReasonFenced, numbered(old.OpenProducerCallResult, len(old.offsets)))
}

// startLibrary starts a producer of the client library, which publishes one message.
func (r *namesRun) startLibrary() {
	o := session.ProducerConfig{Topic: "t", Name: r.randomName(), Anonymous: true, TryTimeout: time.Second,
		DeliveryTimeout: 4 * time.Second}
	if r.rand.IntN(3) == 0 {
		o.Name, o.Anonymous = r.chosenName(), false
	}
	p := session.NewProducer(o)
	r.libraries = append(r.libraries, p)
	r.publishes(p)
}

func (r *namesRun) outcomeOf(p *session.Producer) session.Outcome {
	if err := p.AddTo(r.now(), 1, batch.Message{}, 0); err != nil {
		return session.Outcome{Err: err}
	}
	var s clientSession = p
	if !r.reservesEpochs {
		s = withoutReservedEpochs{p}
	}
	r.drive(s, "an outcome", p.Idle)
	return p.Outcomes()[0]
}

// withoutReservedEpochs opens its name again after every timeout, as a producer does that has used up its epochs.
type withoutReservedEpochs struct{ *session.Producer }

func (p withoutReservedEpochs) Poll(now model.Mono) []session.Send {
	sends := p.Producer.Poll(now)
	for _, send := range sends {
		if q, isOpening := send.Call.(*call.OpenProducerCall); isOpening {
			q.ReserveEpochs = false
		}
	}
	return sends
}

func (r *namesRun) publishes(p *session.Producer) {
	got := r.outcomeOf(p)
	r.require(got.Err == nil, "a running producer fails: %v", got.Err)
	r.equal("offset of a running producer's message", got.Offset, r.next)
	r.next++
}

// outage lets a message of each library producer time out. It is stored once, and the producer continues.
func (r *namesRun) outage() {
	for _, p := range r.libraries {
		r.publishes(p)
		r.Opts.Network.ClientLossOfReply = 10_000
		r.require(r.outcomeOf(p).Maybe, "a message without a response must have an unknown outcome")
		r.Opts.Network.ClientLossOfReply = 0
		r.next++
		r.publishes(p)
	}
}

// randomNamesGoFirst fills the catalog with the names of older clients.
func (r *namesRun) randomNamesGoFirst() {
	leader := r.open("leader")
	r.send(leader)
	r.startLibrary()
	older := r.open(r.randomName())
	r.flood(r.randomName, older)

	// After a timeout, a client before 0.7.0 opens its name again. It stops for good unless it gets the same ID.
	r.equal("ID of an older client that has kept publishing", r.openProducer(older.name).ID, older.ID)
	r.outage()
	r.takeOver(leader)

	r.must(&call.OpenProducerCall{Anonymous: true})
	before := r.names()
	issued := map[model.ProducerID]bool{}
	for range r.limit {
		id := r.must(&call.OpenProducerCall{Name: r.randomName(), Anonymous: true}).(*call.OpenProducerCallResult).ID
		r.require(!issued[id] && !id.IsNamed(), "anonymous ID %d has a name or was issued twice", id)
		issued[id] = true
	}
	r.equal("chosen names after anonymous producers", r.names().Chosen, before.Chosen)
}

// unusedNamesGoNext fills the catalog with chosen names.
func (r *namesRun) unusedNamesGoNext() {
	leader, unused := r.open("leader"), r.open("unused")
	r.send(unused)
	r.startLibrary()
	r.flood(r.chosenName, leader)
	r.equal("used share of the room for chosen names", r.names().RoomUsed, 1)
	r.require(r.openProducer(unused.name).ID != unused.ID, "the least recently used name was not forgotten")
	r.stored(numbered(unused.OpenProducerCallResult, 0), unused.offsets[0], true)
	r.outage()
	r.takeOver(leader)
}

func (r *namesRun) idleProducerKeepsItsLastBatches() {
	p := r.open("idle")
	for range model.IdleProducerMemory + 1 + r.rand.IntN(3) {
		r.send(p)
	}
	retry := func(n int) *call.Publish {
		q := numbered(p.OpenProducerCallResult, n)
		q.Start = r.coin()
		return q
	}
	r.advanceClocks(model.ProducerIdle * 3 / 4)
	r.stored(retry(0), p.offsets[0], true)
	r.advanceClocks(model.ProducerIdle / 2)
	r.wait(3 * time.Second)
	r.disrupt()
	for n, offset := range p.offsets {
		if n < len(p.offsets)-model.IdleProducerMemory {
			r.refused(model.ReasonSequenceTooOld, retry(n))
		} else {
			r.stored(retry(n), offset, true)
		}
	}
	r.send(p)
}

// fenceOutlastsItsProducer lets a partition forget a fenced producer, by age or because it has too many.
func (r *namesRun) fenceOutlastsItsProducer() {
	old := r.open("fenced")
	r.send(old)
	current := r.open(old.name)
	if r.coin() {
		r.send(current)
	} else {
		r.takeOver(old)
		current = r.open(old.name)
	}
	if r.coin() {
		r.advanceClocks(model.ProducerExpiry + 24*time.Hour)
		r.wait(3 * time.Second)
	} else {
		r.advanceClocks(2 * model.CrowdedExpiry)
		r.crowd()
	}
	r.disrupt()
	late := numbered(old.OpenProducerCallResult, r.rand.IntN(2))
	late.Start = true
	r.refused(model.ReasonFenced, late)

	r.advanceClocks(2 * model.CrowdedExpiry) // a full table has room again
	next := numbered(current.OpenProducerCallResult, len(current.offsets))
	next.Start = true
	r.eventually("the newest epoch publishes", func() bool { return r.try(next).err == nil })
	r.stored(next, r.batches, true)
}

// crowd replaces all producers of partition 0 by new ones.
func (r *namesRun) crowd() {
	for range r.options.Limits.MaxProducers {
		q := numbered(r.must(&call.OpenProducerCall{Anonymous: true}).(*call.OpenProducerCallResult), 0)
		r.eventually("a new producer replaces an idle one", func() bool { return r.try(q).err == nil })
		r.stored(q, r.batches, true)
		r.batches++
	}
}
