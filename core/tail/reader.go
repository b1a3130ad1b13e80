package tail

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/filter"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	defaultMaxMessages = 1000
	defaultMaxBytes    = 1 << 20
	// heartbeatInterval is the longest time between updates. Clients detect a dead stream by their absence.
	heartbeatInterval = 5 * time.Second
)

// Config says what to read.
type Config struct {
	Topic   string
	TopicID model.TopicID // 0: the topic that has the name now
	// Start has the kind StartEarliest, StartLatest, StartTime or StartOffsets.
	Start model.Start
	// Positions are for StartOffsets. Other partitions start at offset 0.
	Positions []Position
	Filter    string
	// Last moves the start back by so many messages that pass the filter, the newest of all partitions first.
	Last uint32
	// ReportCaughtUp asks for Update.Ends and Update.CaughtUp. StopAtEnd also ends the reader there.
	ReportCaughtUp, StopAtEnd bool
	// Ends are those of the reader that this one resumes, if it has found them.
	Ends []End
	// MaxMessages and MaxBytes limit an Update. 0 means 1,000 messages and 1 MiB.
	MaxMessages, MaxBytes uint32
	// Now is the start of a partition that is unavailable when StartLatest is resolved. Its end at some later time
	// would miss the messages in between.
	Now model.Wall
	// FirstTurn is a random number. Otherwise readers that keep restarting would favor the lowest partitions.
	FirstTurn uint32
}

// Position is a place in a partition.
type Position struct {
	Partition model.Partition
	Offset    model.Offset // the next to read
	// AtTime says that the offset is not known yet: it is the first one appended at or after Time.
	AtTime bool
	Time   model.Wall
}

// Call is a request for a gateway.
type Call struct {
	Request call.Client
	Timeout time.Duration
}

// Update is what the consumer gets.
type Update struct {
	TopicID   model.TopicID
	Ranges    []call.PulledRange // of one partition, ascending
	Skipped   []call.Range       // deleted before they were read
	Positions []Position         // those that have changed
	Warning   *model.Error       // nil unless a partition cannot be read at present
	// Last is Config.Last until the positions have moved back. A reader that resumes needs it.
	Last     uint32
	Ends     []End // of all partitions, in the one update that finds the last of them
	CaughtUp bool  // every position has reached its end, now or earlier
}

// Effects are the caller's next steps.
type Effects struct {
	Cancel *Call // a poll whose outcome is no longer needed, or nil
	Calls  []*Call
	Update *Update    // may be nil
	Wake   model.Mono // model.Never: no timer is needed
	Err    *model.Error
	Done   bool // the reader has stopped at the end, and Update is its last
}

// isDue reports whether a time has come, and otherwise sets the timer for it.
func (e *Effects) isDue(now, at model.Mono) bool {
	if now < at {
		e.Wake = min(e.Wake, at)
	}
	return now >= at
}

func (e *Effects) start(request call.Client, timeout time.Duration) *Call {
	c := &Call{Request: request, Timeout: timeout}
	e.Calls = append(e.Calls, c)
	return c
}

// Reader reads one topic.
type Reader struct {
	cfg        Config
	partitions []partition // empty until the topic is found
	started    bool        // the first update is complete
	err        *model.Error

	lookup   lookupState
	locating locateState
	polling  pollState
	reading  readState
	failures failureState

	rewinding rewindState
	ends      endState

	update      Update // the next one
	hasNews     bool
	heartbeatAt model.Mono
}

// New returns a reader, or the error in its configuration.
func New(cfg Config) (*Reader, *model.Error) {
	if err := model.ValidateTopicName("topic", cfg.Topic); err != nil {
		return nil, err
	}
	if cfg.Filter != "" {
		if _, err := filter.Parse(cfg.Filter); err != nil {
			return nil, model.Invalid("filter", "%v", err)
		}
	}
	if cfg.Last > MaxLast {
		return nil, model.Invalid("last", "%d exceeds the maximum of %d; start at a time instead", cfg.Last, MaxLast)
	}
	if len(cfg.Ends) > 0 && !cfg.watchesEnd() {
		return nil, model.Invalid("ends", "need report_caught_up or stop_at_end")
	}
	cfg.Positions = slices.Clone(cfg.Positions)
	slices.SortFunc(cfg.Positions, func(a, b Position) int { return cmp.Compare(a.Partition, b.Partition) })
	for i := 1; i < len(cfg.Positions); i++ {
		if p := cfg.Positions[i].Partition; p == cfg.Positions[i-1].Partition {
			return nil, model.Invalid("positions", "include partition %d twice", p)
		}
	}
	cfg.MaxMessages = cmp.Or(cfg.MaxMessages, defaultMaxMessages)
	cfg.MaxBytes = min(cmp.Or(cfg.MaxBytes, defaultMaxBytes), model.MaxRequestBytes)
	// A stale catalog could name a deleted topic, or lack partitions whose old messages would then count as new, or
	// be missing when the reader has caught up.
	lookup := lookupState{needsFresh: cfg.TopicID == 0 || cfg.mustFindEnds()}
	return &Reader{cfg: cfg, lookup: lookup, reading: readState{maxBytes: firstReadBytes},
		rewinding: rewindState{wanted: model.Offset(cfg.Last)}}, nil
}

// Partitions returns the number of partitions that the reader knows. Its memory is proportional to that.
func (r *Reader) Partitions() int { return len(r.partitions) }

// Rewinding returns the number of messages that the reader still searches for. Its memory also grows with that.
func (r *Reader) Rewinding() int { return int(r.rewinding.wanted) }

// Poll returns what is to be done now.
func (r *Reader) Poll(now model.Mono) Effects {
	e := Effects{Wake: model.Never, Err: r.err}
	if r.err != nil {
		return e
	}
	r.lookUp(now, &e)
	r.locate(now, &e)
	if !r.started {
		return e
	}
	r.findEnds(now, &e)
	r.rewind(now, &e)
	if !r.isRewinding() {
		r.retryPaused(now, &e)
		r.read(now, &e)
		r.watch(now, &e)
		r.noticeCaughtUp()
	}
	r.flush(now, &e)
	if r.cfg.StopAtEnd && r.ends.caughtUp {
		return Effects{Update: e.Update, Wake: model.Never, Done: true}
	}
	return e
}

// CallDone takes the outcome of a call. That of a canceled call is optional, and ignored.
func (r *Reader) CallDone(now model.Mono, c *Call, result call.ClientResult, err *model.Error) {
	fetch, isRead := c.Request.(*call.Fetch)
	switch {
	case isRead && r.isRewinding():
		r.windowDone(now, fetch, result, err)
	case isRead:
		r.readDone(now, &r.partitions[fetch.Partition], result, err)
	case c == r.lookup.call:
		r.lookupDone(now, result, err)
	case c == r.locating.call:
		r.locateDone(now, result, err)
	case c == r.polling.call:
		r.pollDone(now, result, err)
	case c == r.ends.call:
		r.findEndsDone(now, result, err)
	case c == r.rewinding.floorCall:
		r.floorsDone(now, result, err)
	}
}

func (r *Reader) flush(now model.Mono, e *Effects) {
	if !r.hasNews && !e.isDue(now, r.heartbeatAt) {
		return
	}
	e.Update = new(r.update)
	e.Update.TopicID = r.cfg.TopicID
	e.Update.Warning = r.warning()
	e.Update.Last = uint32(r.rewinding.wanted)
	e.Update.CaughtUp = r.ends.caughtUp
	r.update = Update{}
	r.hasNews = false
	r.heartbeatAt = now.Add(heartbeatInterval)
	e.Wake = min(e.Wake, r.heartbeatAt)
}

// start completes the first update.
func (r *Reader) start() {
	r.started = true
	r.hasNews = true
	r.update.Positions = make([]Position, len(r.partitions))
	for i := range r.partitions {
		r.update.Positions[i] = r.partitions[i].Position
	}
}
