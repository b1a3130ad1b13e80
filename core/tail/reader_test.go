package tail_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/tail"
)

const tick = 10 * time.Millisecond

var errNoLeader = model.Reasoned(model.Unavailable, model.ReasonNoLeader, 0, "no leader")

// log is a partition whose message at offset n was appended at time n.
type log struct {
	start, end model.Offset
	isDown     bool // calls for it fail, reads only at their timeout
	readsHang  bool // as with an unavailable object store
	// messages, if set, replace the offsets [start, end).
	messages []message
	gaps     call.Gaps
}

type pendingCall struct {
	*tail.Call
	began model.Mono
}

// cluster runs a reader against fake partitions. Every call takes at least a tick.
type cluster struct {
	t       *testing.T
	reader  *tail.Reader
	topicID model.TopicID
	logs    []log
	now     model.Mono
	wake    model.Mono
	pending []pendingCall
	// refuse, if set, can fail a call.
	refuse func(call.Client) *model.Error

	polls     int
	reads     int
	config    tail.Config // of the latest reader, with the Last and Ends that it has reported
	caughtUp  bool
	done      bool
	events    []string // "0/3" is a message, and "0/3-5" a skip
	positions map[model.Partition]tail.Position
	warning   *model.Error
	err       *model.Error
}

func newCluster(t *testing.T, logs ...log) *cluster {
	return &cluster{t: t, topicID: 7, logs: logs, positions: map[model.Partition]tail.Position{}}
}

func (c *cluster) open(cfg tail.Config) {
	c.t.Helper()
	cfg.Topic = "t"
	var err *model.Error
	c.reader, err = tail.New(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.pending, c.err = nil, nil
	c.config = cfg
	c.poll()
}

func (c *cluster) resume() {
	cfg := c.config
	cfg.Start = model.Start{Kind: model.StartOffsets}
	cfg.TopicID = 7
	cfg.Positions = nil
	for _, position := range c.positions {
		cfg.Positions = append(cfg.Positions, position)
	}
	c.open(cfg)
}

func (c *cluster) poll() {
	e := c.reader.Poll(c.now)
	c.wake, c.err = e.Wake, e.Err
	c.done = e.Done
	c.pending = slices.DeleteFunc(c.pending, func(p pendingCall) bool { return p.Call == e.Cancel })
	for _, started := range e.Calls {
		c.pending = append(c.pending, pendingCall{started, c.now})
		if call.PropertiesOf(started.Request).Wait() > 0 {
			c.polls++
		}
	}
	if e.Update == nil {
		return
	}
	c.warning = e.Update.Warning
	c.caughtUp = e.Update.CaughtUp
	c.config.Last = e.Update.Last
	if e.Update.Ends != nil {
		c.config.Ends = e.Update.Ends
	}
	for _, s := range e.Update.Skipped {
		c.events = append(c.events, fmt.Sprintf("%d/%d-%d", s.Partition, s.From, s.To))
	}
	for _, r := range e.Update.Ranges {
		for _, v := range r.Batches {
			for offset := max(r.From, v.Base()); offset < min(r.To, v.Next()); offset++ {
				c.events = append(c.events, fmt.Sprintf("%d/%d", r.Partition, offset))
			}
		}
	}
	for _, position := range e.Update.Positions {
		c.positions[position.Partition] = position
	}
}

func (c *cluster) run(d time.Duration) {
	for end := c.now.Add(d); c.now < end && c.err == nil && !c.done; {
		c.now = c.now.Add(tick)
		for _, p := range slices.Clone(c.pending) {
			if i := slices.Index(c.pending, p); i >= 0 && !c.done {
				c.serve(i)
			}
		}
		if c.now >= c.wake && !c.done {
			c.poll()
		}
	}
}

func (c *cluster) serve(i int) {
	p := c.pending[i]
	var result call.ClientResult
	var err *model.Error
	if c.refuse != nil {
		err = c.refuse(p.Request)
	}
	if err == nil {
		result, err = c.respond(p.Request, c.now.Sub(p.began), p.Timeout)
	}
	if result != nil || err != nil {
		c.pending = slices.Delete(c.pending, i, i+1)
		c.reader.CallDone(c.now, p.Call, result, err)
		c.poll()
	}
}

// respond returns nothing while the call goes on.
func (c *cluster) respond(request call.Client, age, timeout time.Duration) (call.ClientResult, *model.Error) {
	switch q := request.(type) {
	case *call.Lookup:
		topic := model.Topic{Name: q.Topic, ID: c.topicID, Partitions: make([]model.GroupID, len(c.logs))}
		return &call.LookupResult{Topic: topic}, nil
	case *call.LocatePartitions:
		return c.locate(q, age), nil
	}
	q := request.(*call.Fetch)
	switch l := c.logs[q.Partition]; {
	case (l.isDown || l.readsHang) && age < timeout:
		return nil, nil
	case l.isDown || l.readsHang:
		return nil, errNoLeader
	case q.Offset < l.start:
		return nil, &model.Error{Code: model.OutOfRange, Reason: model.ReasonOffsetTooOld, Start: l.start, End: l.end}
	case q.Offset > l.end:
		return nil, &model.Error{Code: model.OutOfRange, Reason: model.ReasonOffsetTooNew}
	case l.messages != nil:
		c.reads++
		return readMessages(q, l), nil
	default:
		return read(q, l), nil
	}
}

// read lets a filter exclude the odd offsets.
func read(q *call.Fetch, l log) *call.FetchResult {
	next := min(l.end, q.Offset+model.Offset(q.MaxMessages))
	v := batch.Encode(make([]batch.Message, next-q.Offset), batch.Options{})
	v.Stamp(q.Offset, 1)
	result := &call.FetchResult{Batches: []batch.View{v}, Offset: q.Offset, Next: next, HighWatermark: l.end}
	for offset := q.Offset | 1; q.Filter != "" && offset < next; offset += 2 {
		result.Filtered = append(result.Filtered, call.Range{From: offset, To: offset + 1})
	}
	return result
}

func (c *cluster) locate(q *call.LocatePartitions, age time.Duration) call.ClientResult {
	result, hasNews := &call.LocatePartitionsResult{}, false
	for i, position := range q.Positions {
		l := c.logs[position.Partition]
		bounds := &call.Located{Offset: l.end, LogStart: l.start, HighWatermark: l.end, Gaps: l.gaps}
		found := call.LocatedPosition{Index: i, Located: bounds}
		switch {
		case l.isDown:
			found = call.LocatedPosition{Index: i, Err: errNoLeader}
		case position.Where.Kind == model.StartEarliest:
			found.Offset = l.start
		case position.Where.Kind == model.StartTime && l.messages != nil:
			found.Offset = l.offsetAt(position.Where.Time)
		case position.Where.Kind == model.StartTime:
			found.Offset = min(max(model.Offset(position.Where.Time), l.start), l.end)
		}
		hasNews = hasNews || l.isDown || l.end != position.Offset
		result.Positions = append(result.Positions, found)
	}
	if !hasNews && age < q.Wait {
		return nil
	}
	return result
}

// expect runs for a while, and compares the new events.
func (c *cluster) expect(d time.Duration, want string) {
	c.t.Helper()
	c.run(d)
	if got := strings.Join(c.events, " "); got != want || c.err != nil {
		c.t.Fatalf("got %q, want %q; error: %v", got, want, c.err)
	}
	c.events = nil
}

var latest = model.Start{Kind: model.StartLatest}

func TestStarts(t *testing.T) {
	for want, cfg := range map[string]tail.Config{
		"0/2 0/3 1/0":       {Start: model.Start{Kind: model.StartEarliest}},
		"":                  {Start: latest},
		"0/3":               {Start: model.Start{Kind: model.StartTime, Time: 3}},
		"0/2 1/0":           {Start: model.Start{Kind: model.StartEarliest}, Filter: "has(attributes.a)"},
		"0/1-2 1/0 0/2 0/3": {Start: model.Start{Kind: model.StartOffsets}, Positions: []tail.Position{{Offset: 1}}},
	} {
		c := newCluster(t, log{start: 2, end: 4}, log{end: 1})
		c.open(cfg)
		c.expect(time.Second, want)
		c.logs[1].end++
		c.config.Filter = ""
		c.resume()
		c.expect(time.Second, "1/1")
	}
}

func TestPartitionsTakeTurns(t *testing.T) {
	c := newCluster(t, slices.Repeat([]log{{end: 2}}, 6)...)
	c.open(tail.Config{MaxMessages: 1, FirstTurn: 8})
	c.expect(time.Second, "2/0 3/0 4/0 5/0 0/0 1/0 2/1 3/1 4/1 5/1 0/1 1/1")
}

func TestAQuotaStarvesNoPartition(t *testing.T) {
	c := newCluster(t, slices.Repeat([]log{{end: 100}}, 3)...)
	var refillAt model.Mono
	c.refuse = func(q call.Client) *model.Error {
		if _, isRead := q.(*call.Fetch); !isRead {
			return nil
		}
		if c.now < refillAt {
			return &model.Error{Code: model.ResourceExhausted, Reason: model.ReasonThrottled, Field: "consume_quota",
				RetryAfter: refillAt.Sub(c.now)}
		}
		refillAt = c.now.Add(time.Second)
		return nil
	}
	c.open(tail.Config{MaxMessages: 1})
	c.run(9 * time.Second)
	for p := range model.Partition(3) {
		if at := c.positions[p].Offset; at < 2 || c.warning != nil {
			t.Errorf("partition %d is at %d after %v; warning: %v", p, at, c.events, c.warning)
		}
	}
}

func TestAnIdleReaderOnlyWaits(t *testing.T) {
	c := newCluster(t, log{}, log{})
	c.open(tail.Config{Start: latest})
	c.expect(time.Minute, "")
	if c.polls > 61 {
		t.Errorf("%d polls in a minute", c.polls)
	}
	c.logs[1].end++
	c.expect(2*tick, "1/0")
}

func TestAPartitionThatHasCaughtUpJoinsThePoll(t *testing.T) {
	c := newCluster(t, log{end: 20}, log{})
	c.open(tail.Config{MaxMessages: 1})
	c.run(30 * tick) // meanwhile a poll has begun to wait for partition 1 alone
	c.events = nil
	c.logs[0].end++
	c.expect(2*tick, "0/20")
}

func TestANewPartitionIsReadFromItsStart(t *testing.T) {
	c := newCluster(t, log{end: 5})
	c.open(tail.Config{Start: latest})
	c.expect(time.Second/2, "")
	c.logs = append(c.logs, log{start: 1, end: 2})
	c.expect(time.Second, "1/0-1 1/1")
	c.logs = append(c.logs, log{end: 1})
	c.resume()
	c.expect(time.Second, "2/0")
}

func TestAPartitionThatIsDownAtTheStartMissesNothing(t *testing.T) {
	c := newCluster(t, log{end: 5, isDown: true}, log{end: 5})
	c.open(tail.Config{Start: latest, Now: 5})
	c.expect(time.Second, "")
	c.logs[1].end++
	c.expect(5*tick, "1/5")
	if c.warning == nil || c.warning.Message != "cannot read partition 0: no leader" {
		t.Errorf("the warning is %v", c.warning)
	}
	c.logs[0] = log{end: 7}
	c.resume()
	c.expect(time.Second, "0/5 0/6")
}

func TestHangingReadsStallNoOtherPartition(t *testing.T) {
	c := newCluster(t, append(slices.Repeat([]log{{end: 1, readsHang: true}}, 4), log{})...)
	c.open(tail.Config{})
	c.expect(40*time.Second, "") // each has failed once
	for offset := range 50 {
		c.logs[4].end++
		c.expect(10*tick, fmt.Sprintf("4/%d", offset))
		c.run(time.Second)
	}
	for i := range c.logs {
		c.logs[i].readsHang = false
	}
	c.run(5 * time.Second)
	if len(c.events) != 4 || c.warning != nil {
		t.Errorf("after the recovery: %v; warning: %v", c.events, c.warning)
	}
}

func TestOnePollFindsAllPartitionsOfAFailedNode(t *testing.T) {
	c := newCluster(t, slices.Repeat([]log{{end: 1}}, 40)...)
	c.open(tail.Config{})
	c.run(2 * tick)
	for i := range 39 {
		c.logs[i].isDown = true
	}
	c.expect(31*time.Second, "39/0")
}

func refuseFreshLookups(q call.Client) *model.Error {
	if lookup, ok := q.(*call.Lookup); ok && lookup.Fresh {
		return model.Errorf(model.DeadlineExceeded, "no response")
	}
	return nil
}

func TestErrorsThatEndAReader(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*cluster)
		want   model.Code
	}{
		"recreated":             {func(c *cluster) { c.topicID++ }, model.NotFound},
		"recreated and resumed": {func(c *cluster) { c.topicID++; c.resume() }, model.NotFound},
		"beyond the end":        {func(c *cluster) { c.logs[0].end-- }, model.OutOfRange},
		"unknown partition": {func(c *cluster) {
			c.positions[1] = tail.Position{Partition: 1}
			c.resume()
		}, model.InvalidArgument},
		"denied": {func(c *cluster) {
			c.refuse = func(call.Client) *model.Error { return model.Errorf(model.PermissionDenied, "no") }
		}, model.PermissionDenied},
		"node is cut off": {func(c *cluster) {
			c.logs[0].isDown = true
			c.refuse = refuseFreshLookups
		}, model.Unavailable},
		"node is cut off during a read": {func(c *cluster) {
			c.logs[0] = log{end: 2, readsHang: true}
			c.refuse = refuseFreshLookups
		}, model.Unavailable},
	} {
		c := newCluster(t, log{end: 1})
		c.open(tail.Config{})
		c.expect(time.Second, "0/0")
		test.change(c)
		c.run(3 * time.Second)
		if c.err == nil || c.err.Code != test.want {
			t.Errorf("%s: got %v, want code %d", name, c.err, test.want)
		}
	}
}

func TestInvalidConfigurations(t *testing.T) {
	for field, cfg := range map[string]tail.Config{
		"topic":     {},
		"last":      {Topic: "t", Last: tail.MaxLast + 1},
		"ends":      {Topic: "t", Ends: []tail.End{{}}},
		"filter":    {Topic: "t", Filter: "attributes."},
		"positions": {Topic: "t", Positions: []tail.Position{{Partition: 1}, {}, {Partition: 1}}},
	} {
		if _, err := tail.New(cfg); err == nil || err.Field != field {
			t.Errorf("%s: got %v", field, err)
		}
	}
}
