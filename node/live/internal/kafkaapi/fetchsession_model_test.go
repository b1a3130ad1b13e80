package kafkaapi

import (
	"cmp"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

const modelPartitions = 8

// Consumers compete for a small cache, while responses get lost and partitions fail or are slow. Each session has
// the partitions that its consumer believes, and a response leaves out only what the consumer knows already.
func TestSessionsAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{t: t, fixture: newFixture(4, 12_000)}
		for i := range w.logs {
			w.logs[i].Topic = 1
		}
		for _, principal := range []string{"a", "a", "a", "b", "c"} {
			w.consumers = append(w.consumers, &consumer{w: w, principal: principal, wanted: map[int32]*view{}})
		}
		onConsumer := func(action func(*consumer)) func(*rapid.T) {
			return func(t *rapid.T) { action(w.consumers[rapid.IntRange(0, len(w.consumers)-1).Draw(t, "consumer")]) }
		}
		t.Repeat(map[string]func(*rapid.T){
			"assign":        onConsumer((*consumer).assign),
			"begin":         onConsumer((*consumer).begin),
			"fetch":         onConsumer((*consumer).fetchWithFaults),
			"lose response": onConsumer((*consumer).loseResponse),
			"catch up":      onConsumer((*consumer).catchUp),
			"change log":    w.changeLog,
			"wait": func(t *rapid.T) {
				pauses := []time.Duration{openedIdle - 1, openedIdle, continuedIdle - 1}
				w.now = w.now.Add(rapid.SampledFrom(pauses).Draw(t, "pause"))
			},
			"": func(t *rapid.T) { checkUsage(t, w.fetchSessions) },
		})
		for _, c := range w.consumers {
			c.loseResponse()
		}
		w.now = w.now.Add(continuedIdle)
		if w.open("a") == 0 || w.open("d") == 0 {
			t.Fatal("abandoned sessions keep new ones out")
		}
	})
}

type world struct {
	*fixture
	t         *rapid.T
	logs      [modelPartitions]call.KnownLog
	consumers []*consumer
}

var somePartitions = rapid.SliceOfNDistinct(rapid.Int32Range(0, modelPartitions-1), 0, 6, rapid.ID)

// changeLog appends to some partitions, and moves the start of others.
func (w *world) changeLog(t *rapid.T) {
	for _, p := range somePartitions.Draw(t, "appended") {
		w.logs[p].End += 2
	}
	for _, p := range somePartitions.Draw(t, "trimmed") {
		w.logs[p].Start = w.logs[p].End / 2
	}
}

// view is what a consumer knows of a partition.
type view struct {
	offset model.Offset
	log    call.KnownLog // zero after an error
}

// consumer keeps a session as Kafka's Java client does.
type consumer struct {
	w         *world
	principal string
	wanted    map[int32]*view

	id, epoch int32
	sent      map[int32]model.Offset // what the session has
	session   *fetchSession          // during a request
	safeUntil time.Time              // its session must not be evicted earlier
}

func (c *consumer) assign() {
	if c.session != nil {
		return
	}
	wanted := map[int32]*view{}
	for _, p := range somePartitions.Draw(c.w.t, "partitions") {
		wanted[p] = cmp.Or(c.wanted[p], &view{})
		if _, inSession := c.sent[p]; inSession && c.wanted[p] == nil {
			delete(wanted, p) // the session has not forgotten it yet, and would not repeat its bounds
		}
	}
	c.wanted = wanted
}

func (c *consumer) nextRequest() *kmsg.FetchRequest {
	req := sessionRequest(c.id, c.epoch, 0)
	if c.epoch == openingEpoch {
		c.sent = map[int32]model.Offset{}
	}
	forgotten := kmsg.FetchRequestForgottenTopic{Topic: "t"}
	for p := range int32(modelPartitions) {
		v := c.wanted[p]
		offset, inSession := c.sent[p]
		if v == nil && inSession {
			forgotten.Partitions = append(forgotten.Partitions, p)
			delete(c.sent, p)
		} else if v != nil && (!inSession || offset != v.offset) {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions,
				kmsg.FetchRequestTopicPartition{Partition: p, FetchOffset: int64(v.offset)})
			c.sent[p] = v.offset
		}
	}
	req.ForgottenTopics = append(req.ForgottenTopics, forgotten)
	return req
}

func (c *consumer) begin() {
	w := c.w
	for c.session == nil {
		before := maps.Clone(w.sessions)
		isFull := c.epoch == openingEpoch
		s, code := w.Begin(c.principal, c.nextRequest(), w.now)
		for _, other := range w.consumers {
			wasEvicted := other != c && before[other.id] != nil && w.sessions[other.id] == nil
			if wasEvicted && w.now.Before(other.safeUntil) {
				w.t.Fatalf("a session is evicted %v early", other.safeUntil.Sub(w.now))
			}
		}
		switch {
		case code == kafka.FetchSessionIDNotFound && !isFull && w.sessions[c.id] == nil:
			c.id, c.epoch = 0, openingEpoch
		case code != kafka.None:
			w.t.Fatalf("epoch %d got the code %d", c.epoch, code)
		default:
			c.session, c.id = s, s.ID
			c.renew()
		}
	}
	got := map[int32]model.Offset{}
	for i, p := range c.session.Partitions {
		got[int32(c.session.Positions[i].Partition)] = c.session.Positions[i].Offset
		if int32(c.session.Positions[i].Partition) != p.Partition {
			w.t.Fatalf("partition %d has the position %+v", p.Partition, c.session.Positions[i])
		}
	}
	if len(c.session.Partitions) != len(c.sent) || !maps.Equal(got, c.sent) {
		w.t.Fatalf("the session has the offsets %v, want %v", got, c.sent)
	}
}

func (c *consumer) renew() {
	c.safeUntil = c.w.now.Add(openedIdle)
	if c.session.Incremental {
		c.safeUntil = c.w.now.Add(continuedIdle)
	}
}

// respond ends the request as the Kafka listener does, with records of at most one partition. It returns the
// partitions in the response.
func (c *consumer) respond(failed, slow []int32) map[int32]fetchOutcome {
	s := c.session
	order := make([]int, len(s.Partitions))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(s.Partitions[a].Turn, s.Partitions[b].Turn) })
	listed, hasRoom := map[int32]fetchOutcome{}, true
	for _, i := range order {
		p, position := s.Partitions[i].Partition, &s.Positions[i]
		log := c.w.logs[p]
		var outcome fetchOutcome
		switch {
		case slices.Contains(failed, p):
			outcome.Failed = true
		case slices.Contains(slow, p):
		case position.Offset == log.End && position.Known == log:
			continue // the poll leaves it out
		default:
			outcome = fetchOutcome{Log: log, HasRecords: hasRoom && position.Offset < log.End}
		}
		if outcome.HasRecords {
			hasRoom = false
			position.Offset++
		}
		if s.Answer(i, outcome) {
			listed[p] = outcome
		}
	}
	c.w.End(s, c.w.now)
	c.renew()
	c.session = nil
	c.epoch++
	if c.id == 0 {
		c.epoch = openingEpoch
	}
	return listed
}

func (c *consumer) loseResponse() {
	c.begin()
	c.respond(nil, nil)
	c.epoch = openingEpoch // with its ID, which closes the old session
}

func (c *consumer) fetchWithFaults() {
	t := c.w.t
	c.fetch(somePartitions.Draw(t, "failed"), somePartitions.Draw(t, "slow"), rapid.Bool().Draw(t, "discards records"))
}

func (c *consumer) fetch(failed, slow []int32, discardsRecords bool) map[int32]fetchOutcome {
	c.begin()
	listed := c.respond(failed, slow)
	for p, v := range c.wanted {
		outcome, isListed := listed[p]
		if isListed {
			v.log = outcome.Log
		}
		if outcome.HasRecords && !discardsRecords {
			v.offset++
		}
		hasFailed := slices.Contains(failed, p)
		isStale := !hasFailed && !slices.Contains(slow, p) && v.log != c.w.logs[p]
		if outcome.Failed != hasFailed || isStale {
			c.w.t.Fatalf("partition %d is %+v, but its consumer got %+v and knows %+v", p, c.w.logs[p], outcome, v.log)
		}
	}
	return listed
}

// catchUp fetches without faults. Within a session, the partitions take turns, and then responses are empty.
func (c *consumer) catchUp() {
	c.fetch(nil, nil, false)
	waited := map[int32]int{}
	for isBehind := true; isBehind; {
		listed := c.fetch(nil, nil, false)
		if c.id == 0 {
			return
		}
		isBehind = false
		for p, v := range c.wanted {
			waited[p]++
			if listed[p].HasRecords || v.offset == v.log.End {
				waited[p] = 0
			}
			if waited[p] > len(c.wanted) {
				c.w.t.Fatalf("partition %d gets no turn", p)
			}
			isBehind = isBehind || v.offset < v.log.End
		}
	}
	if listed := c.fetch(nil, nil, false); len(listed) > 0 {
		c.w.t.Fatalf("a response without news has %+v", listed)
	}
}

func checkUsage(t *rapid.T, c *fetchSessions) {
	var total fetchUsage
	owned := map[*owner]fetchUsage{}
	for _, s := range c.sessions {
		total.add(fetchUsage{1, s.bytes()})
		owned[s.owner] = fetchUsage{owned[s.owner].Sessions + 1, owned[s.owner].Bytes + s.bytes()}
	}
	if total != c.stats.fetchUsage || !total.hasRoom(fetchUsage{}, c.limit) || len(owned) != len(c.owners) {
		t.Fatalf("the sessions take %+v, and the cache says %+v", total, c.stats)
	}
	for o, used := range owned {
		isWithinShare := used.hasRoom(used, c.limit)
		if used != o.used || !isWithinShare || o.opened.Len()+o.continued.Len() != used.Sessions {
			t.Fatalf("the sessions of %s take %+v, and the cache says %+v", o.principal, used, o.used)
		}
	}
}
