package workload

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	lookupFinds = "a lookup by timestamp finds the first message"

	probeLookupOfAppendTime = "lookup in a batch with LogAppendTime"

	// lookupsPerRead is how many lookups share the read that checks them.
	lookupsPerRead = 6
)

// stamp gives a message an event time that follows the clock, lags far behind it, or is ahead of it.
func (r *Runner) stamp(c *Client, m *batch.Message) {
	now := r.World.TrueTime()
	switch c.rand.IntN(8) {
	case 0: // its append time counts
	case 1:
		m.EventTime = now + model.Wall(c.rand.Between(0, 3*time.Second))
	case 2:
		millis := kafka.Millis(now) + c.rand.Int64N(4000) - 2000
		m.EventTime = now
		m.Attributes = append(slices.Clone(m.Attributes),
			batch.Attribute{Name: kafka.ExtrasAttribute, Value: fmt.Sprint("time:", millis)})
	case 3, 4:
		m.EventTime = now - model.Wall(c.rand.Between(0, 20*time.Second))
	default:
		m.EventTime = now
	}
}

// timestampOf returns a message's timestamp. All "time:" items in a run are valid.
func timestampOf(m *batch.Message, v batch.View) model.Wall {
	if v.HasLogAppendTime() {
		return v.AppendTime()
	}
	for _, a := range m.Attributes {
		if _, rest, ok := strings.Cut(a.Value, "time:"); ok && a.Name == kafka.ExtrasAttribute {
			number, _, _ := strings.Cut(rest, ",")
			millis, _ := strconv.ParseInt(number, 10, 64)
			return model.Wall(time.Duration(millis) * time.Millisecond)
		}
	}
	return cmp.Or(m.EventTime, v.AppendTime())
}

// lookupResult is what a lookup claims about a partition.
type lookupResult struct {
	kind   model.StartKind
	at     model.Wall   // no message below offset has this timestamp or a later one
	offset model.Offset // the high watermark if there was no match
	end    model.Offset // at most the high watermark that the lookup saw
	millis int64        // of the match, unless kind is StartEventTime
}

// contradiction returns how a message that was read after the lookup shows it to be wrong, or "". If the
// message is below the lookup's high watermark, it existed during the whole lookup.
func (l lookupResult) contradiction(o model.Offset, timestamp model.Wall) string {
	isMatch := o == l.offset && o < l.end
	switch {
	case o < l.offset && timestamp >= l.at:
		return "it comes earlier"
	case isMatch && timestamp < l.at:
		return "it is too old"
	case isMatch && l.kind != model.StartEventTime && kafka.Millis(timestamp) != l.millis:
		return "it has another timestamp"
	case l.kind == model.StartMaxTimestamp && o < l.end && kafka.Millis(timestamp) > l.millis:
		return "it is newer"
	}
	return ""
}

// lookupClient looks up timestamps in one partition of the first topic, and then reads it to check the results.
// The history's checks cover those reads.
type lookupClient struct {
	*Client
	topic     string
	partition model.Partition
	seekRef   string         // a subscription that may be moved, or ""
	end       model.Offset   // the highest high watermark seen
	times     []model.Wall   // of the last read's messages
	results   []lookupResult // not checked yet
}

func (r *Runner) startLookups() {
	o := &r.World.Opts
	if o.Load.Lookups == 0 {
		return
	}
	t := o.Topics[0]
	for i := range o.Load.Lookups {
		c := &lookupClient{Client: r.NewClient(fmt.Sprint("lookups", i+1)), topic: t.Name}
		if o.Load.Seekers > 0 && o.Load.Subscriptions > 0 {
			c.seekRef = t.Name + "/s1"
		}
		c.partition = model.Partition(i % int(t.Partitions))
		c.work()
	}
	r.startTimestampSwitcher(t.Name)
}

// startTimestampSwitcher changes a topic's timestamp type in half of the runs, so that its log has both.
func (r *Runner) startTimestampSwitcher(topic string) {
	c := r.newAdmin("timestamp-type")
	if c.rand.IntN(2) == 0 {
		return
	}
	c.repeat(r.paced(2*time.Second), func() {
		settings := model.TopicSettings{TimestampType: random.Pick(c.rand, model.CreateTime, model.LogAppendTime)}
		update := &call.Admin{Request: &call.UpdateTopic{Name: topic, Settings: settings}}
		c.Ask(update, time.Second, func(call.ClientResult, *model.Error) {})
	})
}

func (c *lookupClient) work() {
	c.later(c.rand.About(c.run.paced(400*time.Millisecond)), func() {
		switch {
		case len(c.results) >= lookupsPerRead || c.run.resting():
			c.check(func() {
				if !c.run.resting() {
					c.work()
				}
			})
		default:
			c.lookUp(c.work)
		}
	})
}

// drawTime favors the timestamps of messages and their neighbors.
func (c *lookupClient) drawTime() model.Wall {
	if len(c.times) == 0 || c.rand.IntN(3) == 0 {
		now := c.run.World.Loop.Now
		return world.Epoch + model.Wall(c.rand.Between(0, now+3*time.Second))
	}
	return max(0, random.Pick(c.rand, c.times...)+random.Pick[model.Wall](c.rand, 0, 0, 1, kafka.Wall(1)))
}

// lookUp makes one of the calls that look up a timestamp, and keeps its result if it succeeds.
func (c *lookupClient) lookUp(then func()) {
	l := lookupResult{at: c.drawTime(), end: c.end}
	l.kind = random.Pick(c.rand, model.StartEventTime, model.StartTimestamp, model.StartTimestamp, model.StartMaxTimestamp)
	where := model.Start{Kind: l.kind, Time: l.at}
	var q call.Client
	switch {
	case l.kind != model.StartEventTime:
		l.at = kafka.Wall(kafka.Millis(l.at))
		q = &call.LocatePartitions{Positions: []call.Position{{Topic: c.topic, Partition: c.partition,
			Locate: call.Locate{Where: where}, Timestamp: kafka.Millis(l.at)}}}
	case c.seekRef != "" && c.rand.IntN(3) == 0:
		q = &call.Seek{Subscription: c.seekRef, To: where, Partitions: []model.Partition{c.partition}}
	default:
		q = &call.GetTopic{Name: c.topic, Locate: &where}
	}
	c.Ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
		if err == nil && c.complete(&l, result) {
			c.results = append(c.results, l)
		}
		then()
	})
}

// complete adds a call's result to l, and reports whether it has one for the partition.
func (c *lookupClient) complete(l *lookupResult, result call.ClientResult) bool {
	switch result := result.(type) {
	case *call.SeekResult:
		l.offset = result.Cursors[0].Offset
	case *call.GetTopicResult:
		status := result.Partitions[c.partition]
		if status.Err != nil {
			return false
		}
		l.offset = *status.Located
	case *call.LocatePartitionsResult:
		found := result.Positions[0]
		if found.Err != nil {
			return false
		}
		if found.HighWatermark < l.end {
			c.run.World.Violate(lookupFinds, "partition %d ends at %d, not %d", c.partition, l.end, found.HighWatermark)
		}
		l.offset, l.end, l.millis = found.Offset, found.HighWatermark, found.Timestamp
		if l.kind == model.StartMaxTimestamp {
			if l.offset == l.end {
				l.millis = -1
			}
			l.at = model.Wall(time.Duration(l.millis) * time.Millisecond)
		}
	}
	return true
}

// check reads the partition up to its end, and compares each message with the results so far.
func (c *lookupClient) check(then func()) {
	results := c.results
	c.results, c.times = nil, nil
	end := model.Offset(math.MaxUint64)
	var read func(from model.Offset)
	read = func(from model.Offset) {
		if from >= end {
			c.end = max(c.end, end)
			then()
			return
		}
		q := &call.Fetch{Topic: c.topic, Partition: c.partition, Offset: from}
		c.Ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
			switch {
			case err == nil:
				fetched := result.(*call.FetchResult)
				c.compare(results, fetched)
				end = min(end, fetched.HighWatermark)
				read(fetched.Next)
			case err.Reason == model.ReasonOffsetTooOld:
				read(err.Start)
			default:
				c.later(200*time.Millisecond, func() { read(from) })
			}
		})
	}
	read(0)
}

func (c *lookupClient) compare(results []lookupResult, fetched *call.FetchResult) {
	for _, v := range fetched.Batches {
		messages, err := v.Messages(world.Decompress)
		if err != nil {
			continue // the history's checks report it
		}
		first, end := v.Span(fetched.Offset, fetched.Next)
		for i := first; i < end; i++ {
			offset, timestamp := v.Base()+model.Offset(i), timestampOf(&messages[i], v)
			c.times = append(c.times, timestamp)
			for _, l := range results {
				if why := l.contradiction(offset, timestamp); why != "" {
					c.run.World.Violate(lookupFinds, "%s/%d has timestamp %d at offset %d, against the result %+v: %s",
						c.topic, c.partition, timestamp, offset, l, why)
				} else if offset == l.offset {
					c.run.probe(world.ProbeLookupChecked)
					if v.HasLogAppendTime() {
						c.run.probe(probeLookupOfAppendTime)
					}
				}
			}
		}
	}
}

const timePerStoredMessage = 50 * time.Millisecond

// checkLookups requires that lookups succeed and are right in the first topic of a cluster at rest.
func (r *Runner) checkLookups(partitions int) string {
	o := &r.World.Opts
	if o.Load.Lookups == 0 {
		return ""
	}
	for p := range partitions {
		c := &lookupClient{Client: r.newAdmin(fmt.Sprint("final-lookups", p)), topic: o.Topics[0].Name,
			partition: model.Partition(p)}
		finished := false
		var next func()
		next = func() {
			if len(c.results) >= lookupsPerRead {
				c.check(func() { finished = true })
				return
			}
			c.lookUp(func() { c.later(10*time.Millisecond, next) })
		}
		c.check(next) // for the timestamps to look up
		// The log may be long and on a slow disk. Without an index, a lookup reads the partition from its start,
		// and so does the check.
		r.World.Run(o.Liveness, func() bool { return finished || c.end > 0 })
		r.World.Run(time.Duration(c.end)*timePerStoredMessage, func() bool { return finished })
		if stuck := r.Until(&finished, "looking up timestamps"); stuck != "" {
			return stuck
		}
	}
	return ""
}

func (d *drill) checkRestoredLookups() string {
	return d.checkLookups(len(d.finalLogs(d.World.Opts.Topics[0].Name)))
}
