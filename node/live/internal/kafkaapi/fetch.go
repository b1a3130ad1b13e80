package kafkaapi

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

const (
	maxFetchBytes = 16 << 20
	maxFetchWait  = time.Minute
	// maxFetchSessions is ten times Kafka's default, because a budget bounds their memory.
	maxFetchSessions = 10_000
	// minReadBytes is a partition's smallest share of a response. Smaller reads would cut most batches.
	minReadBytes = 256 << 10
	// slowReadGrace is the least wait of a fetch that has no records when one of its reads turns out to be slow.
	// A client that fetches once, without a wait, thus still gets records from a disk or a working object store.
	slowReadGrace = time.Second
)

// fetcher builds one Fetch response.
type fetcher struct {
	*request
	session *fetchSession
	// partitions are those that the response may need: all of a full request, or else those that a poll has reported.
	partitions []*fetchPartition
	byIndex    map[int]*fetchPartition // of an incremental request
	unnamed    int                     // partitions whose topic ID has no name
	slow       []*fetchPartition       // those that wait for the connection's slowReads; polls leave them out
	deadline   time.Time
	graceEnd   time.Time // see slowReadGrace; zero until a read is slow
	size       int       // bytes of records in the response
	limit      int       // of size
	complete   bool      // waiting for min_bytes is pointless: the response has an error or has reached a limit
}

type fetchPartition struct {
	index       int          // in the session
	topic       topicRef     // its ID is set by the first poll, so that all reads are from one topic
	next        model.Offset // after the records
	records     [][]byte     // the batches of each read
	size, limit int          // bytes of records
	number      model.Partition
	code        int16
	start, end  int64 // of the log; -1: unknown
}

func (r *request) fetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	principal := ""
	if login := access.SessionOf(r.ctx); login != nil {
		principal = login.Principal
	}
	now := time.Now()
	session, code := r.server.fetchSessions.Begin(principal, req, now)
	if code != kafka.None {
		resp.ErrorCode = r.code(code)
		return
	}
	f := fetcher{request: r, session: session, deadline: now.Add(min(millis(req.MaxWaitMillis), maxFetchWait)),
		limit: int(min(max(req.MaxBytes, 1), maxFetchBytes))}
	if !session.Incremental {
		f.addAllPartitions()
	}
	if session.ByID {
		f.nameTopics()
	}
	f.collect(int(req.MinBytes))
	f.respond(resp)
	r.server.fetchSessions.End(session, time.Now())
}

func (f *fetcher) addAllPartitions() {
	all := make([]fetchPartition, len(f.session.Partitions))
	f.partitions = make([]*fetchPartition, len(all))
	for i := range all {
		all[i] = f.newPartition(i)
		f.partitions[i] = &all[i]
	}
}

func (f *fetcher) newPartition(index int) fetchPartition {
	asked, position := &f.session.Partitions[index], &f.session.Positions[index]
	return fetchPartition{index: index, number: position.Partition, next: position.Offset, start: -1, end: -1,
		limit: int(max(asked.MaxBytes, 1)),
		topic: topicRef{name: position.Topic, id: position.TopicID, byID: f.session.ByID}}
}

// partition returns the state of one of the session's partitions, and adds it if necessary.
func (f *fetcher) partition(index int) *fetchPartition {
	if !f.session.Incremental {
		return f.partitions[index]
	}
	if f.byIndex == nil {
		f.byIndex = map[int]*fetchPartition{}
	}
	if f.byIndex[index] == nil {
		f.byIndex[index] = new(f.newPartition(index))
		f.partitions = append(f.partitions, f.byIndex[index])
	}
	return f.byIndex[index]
}

// nameTopics finds the names of the topic IDs that are new to the session, or had none in its last request.
func (f *fetcher) nameTopics() {
	var unnamed []int
	for i := range f.session.Positions {
		if f.session.Positions[i].Topic == "" {
			unnamed = append(unnamed, i)
		}
	}
	topics := f.resolveTopics(len(unnamed), true, func(i int) (string, uuid) {
		return "", f.session.Partitions[unnamed[i]].TopicID
	})
	for i, topic := range topics {
		p, position := f.partition(unnamed[i]), &f.session.Positions[unnamed[i]]
		p.topic, position.Topic, position.TopicID = topic, topic.name, topic.id
		if topic.err != nil {
			f.failPartition(p, topic.err)
			f.unnamed++
		}
	}
}

// collect reads until the response has minBytes, or the wait is over.
func (f *fetcher) collect(minBytes int) {
	if forgotAll := f.session.Incremental && len(f.session.Partitions) == 0; forgotAll {
		return
	}
	for {
		wait := f.waitLeft()
		if f.hasEnough(minBytes) {
			wait = 0
		}
		ready := f.poll(wait)
		f.sortByTurn(ready)
		f.read(ready)
		if len(ready) == 0 || f.hasEnough(minBytes) || f.waitLeft() == 0 {
			return
		}
	}
}

func (f *fetcher) hasEnough(minBytes int) bool {
	if len(f.slow) > 0 {
		minBytes = max(minBytes, 1)
	}
	return f.complete || f.size >= minBytes
}

func (f *fetcher) waitLeft() time.Duration {
	left := max(0, time.Until(f.deadline))
	if f.size == 0 && len(f.slow) > 0 {
		return max(left, time.Until(f.graceEnd))
	}
	return left
}

func (f *fetcher) sortByTurn(partitions []*fetchPartition) {
	if !f.session.Incremental {
		return // they are in the request's order
	}
	slices.SortFunc(partitions, func(a, b *fetchPartition) int {
		return cmp.Compare(f.session.Partitions[a.index].Turn, f.session.Partitions[b.index].Turn)
	})
}

// poll waits for messages or for the end of a slow read, and returns the partitions that are not at their end.
func (f *fetcher) poll(wait time.Duration) (ready []*fetchPartition) {
	results, slowReadEnded := f.locateUntilSlowReadEnds(wait)
	if slices.ContainsFunc(results, func(found call.LocatedPosition) bool { return found.Err != nil }) {
		// The call may have been canceled. The gateway then reads its positions until it has noticed that.
		f.session.Positions = slices.Clone(f.session.Positions)
	}
	for _, found := range results {
		p := f.partition(found.Index)
		p.topic.id = cmp.Or(found.FoundTopic, p.topic.id)
		f.session.Positions[p.index].TopicID = p.topic.id
		switch epochCode := kafka.EpochsAt(found).Check(f.session.Partitions[p.index].LeaderEpoch); {
		case epochCode != kafka.None:
			f.refusePartition(p, epochCode)
		case found.Err != nil:
			f.failPartition(p, found.Err)
		case found.Located == nil:
		case p.next < found.LogStart || p.next > found.HighWatermark:
			// A quorum has confirmed such bounds. A read would fail too, but a full response leaves partitions unread.
			f.refusePartition(p, kafka.OffsetOutOfRange)
		default:
			p.setBounds(found.LogStart, found.HighWatermark)
			if found.HighWatermark != p.next {
				ready = append(ready, p)
			}
		}
	}
	// A read that ends together with the poll goes unreported, so a fetch that goes on looks at them in any case.
	if slowReadEnded || len(ready) > 0 {
		ready = append(ready, f.slow...)
		f.slow = nil
	}
	return ready
}

// locateUntilSlowReadEnds is locateNamed, which the end of a slow read cuts short.
func (f *fetcher) locateUntilSlowReadEnds(wait time.Duration) (results []call.LocatedPosition, hasEnded bool) {
	if len(f.slow) == 0 {
		return f.locateNamed(f.request, wait), false
	}
	ctx, stop := f.conn.slowReads.untilFinished(f.ctx)
	defer stop()
	results = f.locateNamed(f.withContext(ctx), wait)
	if ctx.Err() == nil || f.ctx.Err() != nil {
		return results, false
	}
	wasCutShort := func(found call.LocatedPosition) bool { return found.Err != nil && found.Err.Code == model.Canceled }
	return slices.DeleteFunc(results, wasCutShort), true
}

// locateNamed polls the partitions whose topics have names, except the slow ones. The results have their indexes in
// the session.
func (f *fetcher) locateNamed(r *request, wait time.Duration) []call.LocatedPosition {
	locate := r.locateDistinct
	if mayRepeat := f.session.ID == 0; mayRepeat {
		locate = r.locate
	}
	if f.unnamed == 0 && len(f.slow) == 0 {
		return locate(&call.LocatePartitions{Positions: f.session.Positions, Poll: true, Wait: wait})
	}
	isSlow := make([]bool, len(f.session.Positions))
	for _, p := range f.slow {
		isSlow[p.index] = true
	}
	c := &call.LocatePartitions{Poll: true, Wait: wait}
	var indexes []int
	for i, position := range f.session.Positions {
		if position.Topic != "" && !isSlow[i] {
			c.Positions, indexes = append(c.Positions, position), append(indexes, i)
		}
	}
	results := locate(c)
	for i := range results {
		results[i].Index = indexes[results[i].Index]
	}
	return results
}

// respond lists the partitions that the client must hear of.
func (f *fetcher) respond(resp *kmsg.FetchResponse) {
	resp.SessionID = f.session.ID
	f.sortByTurn(f.partitions)
	listed := make([]kmsg.FetchResponseTopicPartition, 0, len(f.partitions))
	for _, p := range f.partitions {
		if !f.session.Answer(p.index, p.outcome()) {
			continue
		}
		key := &f.session.Partitions[p.index].fetchKey
		last := len(resp.Topics) - 1
		if last < 0 || resp.Topics[last].Topic != key.Topic || resp.Topics[last].TopicID != key.TopicID {
			resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: key.Topic, TopicID: key.TopicID})
			last++
		}
		listed = append(listed, p.response())
		topic := &resp.Topics[last]
		topic.Partitions = listed[len(listed)-len(topic.Partitions)-1:]
		if f.size > 0 {
			f.fetched = append(f.fetched, p.records)
		}
	}
}

func (p *fetchPartition) outcome() fetchOutcome {
	outcome := fetchOutcome{Failed: p.code != 0, HasRecords: p.size > 0}
	if p.end >= 0 {
		outcome.Log = call.KnownLog{Topic: p.topic.id, Start: model.Offset(p.start), End: model.Offset(p.end)}
	}
	return outcome
}

// response leaves the records to spliceRecords.
func (p *fetchPartition) response() kmsg.FetchResponseTopicPartition {
	out := kmsg.NewFetchResponseTopicPartition()
	out.Partition, out.ErrorCode, out.RecordBatches = int32(p.number), p.code, []byte{}
	out.LogStartOffset, out.HighWatermark = p.start, p.end
	out.LastStableOffset = p.end // librdkafka reads only up to this offset by default
	return out
}

func (p *fetchPartition) setBounds(start, end model.Offset) {
	p.start, p.end = max(p.start, int64(start)), max(p.end, int64(end))
}

func (f *fetcher) failPartition(p *fetchPartition, err *model.Error) {
	f.refusePartition(p, p.topic.code(readCode(err), err))
}

// refusePartition reports an error, unless the partition has records. The next fetch then meets the error.
func (f *fetcher) refusePartition(p *fetchPartition, code kafka.Code) {
	f.complete = true
	if p.size == 0 {
		p.code, p.start, p.end = f.code(code), -1, -1
	}
}

func (p *fetchPartition) lag() int64 { return p.end - int64(p.next) }

// read adds records to the response, and leaves the slow partitions to the background.
func (f *fetcher) read(ready []*fetchPartition) {
	ready = f.addSlowResults(ready)
	if f.size >= f.limit {
		// More slow reads could fill the next response too, and starve the other partitions.
		f.complete = true
		return
	}
	f.readInWaves(ready)
	if len(f.slow) > 0 {
		// Half, so that their results leave room for the other partitions of a later fetch.
		room := min(f.limit, int(f.server.node.Control.ReadLimit(f.ctx, maxFetchBytes))) / 2
		f.conn.slowReads.start(f.request, f.slow, room)
	}
}

// addSlowResults adds the slow reads that have ended, and returns the partitions that are not known to be slow.
func (f *fetcher) addSlowResults(ready []*fetchPartition) (others []*fetchPartition) {
	others = ready[:0]
	for _, p := range ready {
		switch result, isSlow := f.conn.slowReads.take(f.request, p); {
		case !isSlow:
			others = append(others, p)
		case result == nil:
			f.slow = append(f.slow, p)
		case !f.add(p, result):
			f.complete = true
		}
	}
	return others
}

// readInWaves reads the partitions in the given order, until the response is full or they have taken too long.
func (f *fetcher) readInWaves(ready []*fetchPartition) {
	patience := max(slowReadAfter, f.waitLeft()/2) // for all waves together
	for len(ready) > 0 {
		free := int(f.server.node.Control.ReadLimit(f.ctx, maxFetchBytes))
		room := min(f.limit-f.size, free)
		if room <= 0 || f.size > 0 && free < admission.LargeResponseBytes {
			f.complete = true
			return
		}
		if patience <= 0 {
			// Any number of slow partitions can follow, and each wave of them would delay the rest again.
			f.slow = append(f.slow, ready...)
			return
		}
		wave := ready[:min(len(ready), maxParallel, max(1, room/minReadBytes))]
		ready = ready[len(wave):]
		results := make([]readResult, len(wave))
		deadline := f.deadline
		if f.size > 0 { // waiting for memory while holding some could block all fetches
			deadline = time.Time{}
		}
		parallel(len(wave), func(i int) {
			p := wave[i]
			limit := max(1, min(p.limit-p.size, room/len(wave)))
			results[i] = f.readPartition(p, limit, deadline)
		})
		longest := time.Duration(0)
		for i, p := range wave {
			longest = max(longest, results[i].loadTime)
			if results[i].err == errSlowRead {
				f.postpone(p)
				patience = 0
			} else if !f.add(p, &results[i]) {
				f.complete, ready = true, nil
			}
		}
		patience -= longest
	}
}

// postpone takes note of a partition whose read was too slow.
func (f *fetcher) postpone(p *fetchPartition) {
	f.conn.slowReads.mark(f.request, p)
	f.slow = append(f.slow, p)
	if f.graceEnd.IsZero() {
		f.graceEnd = time.Now().Add(slowReadGrace)
	}
}

// add puts a partition's records into the response, and reports whether more can follow.
func (f *fetcher) add(p *fetchPartition, read *readResult) bool {
	switch {
	case read.isThrottled():
		return false // not an error: the client fetches again
	case read.err != nil:
		f.failPartition(p, read.err)
		return true
	case f.size > 0 && f.size+len(read.records) > f.limit:
		return false
	}
	f.size, p.size = f.size+len(read.records), p.size+len(read.records)
	p.next, p.records = read.Next, append(p.records, read.records)
	f.session.Positions[p.index].Offset = p.next
	p.setBounds(read.LogStart, read.HighWatermark)
	f.complete = f.complete || read.Next < read.HighWatermark || p.size >= p.limit
	return true
}
