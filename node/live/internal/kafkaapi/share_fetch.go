package kafkaapi

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const (
	// maxShareBytes is below maxFetchBytes, because the records of a ShareFetch response are copied into its frame.
	maxShareBytes = 4 << 20
	// maxAcquireMode is record_limit. Both modes acquire at most the requested number of records.
	maxAcquireMode = 1
	// sharePause precedes another try after a pull that ended early without records.
	sharePause = 50 * time.Millisecond
	// maxWaitAfterAcks bounds the wait of a fetch with acknowledgements, because its response confirms them.
	maxWaitAfterAcks = 10 * time.Millisecond
	// minPullWait is for a fetch whose wait has run out. A pull without any wait can queue for much longer.
	minPullWait = time.Millisecond
	// maxPullWait bounds one pull, which outlasts its client and delays a stop. It is the clients' default wait.
	maxPullWait = 500 * time.Millisecond
	// maxShareWatches bounds the topics that one fetch waits for at a time. It polls the others.
	maxShareWatches = maxParallel
	// maxUnnamedErrors bounds a response's errors for partitions that are only in the session, and not in the request.
	maxUnnamedErrors = 1000
)

// shareFetcher builds one ShareFetch response.
type shareFetcher struct {
	*request
	calls    context.Context // ends shareCallTimeout after the deadline
	session  *shareSession
	topics   shareTopics
	deadline time.Time
	mayWait  bool

	recordsLeft, bytesLeft int
	unnamedErrors          int
	hasRecords             bool
	wasWoken               bool          // see watch
	lock                   time.Duration // the shortest of the subscriptions
}

// shareSource is a subscription from which a fetch can acquire records.
type shareSource struct {
	id         uuid
	topic      topicRef
	partitions []model.Partition

	isKeyOrdered bool
}

func (r *request) shareFetch(req *kmsg.ShareFetchRequest, resp *kmsg.ShareFetchResponse) {
	wait := min(millis(max(0, req.MaxWaitMillis)), maxFetchWait)
	f := &shareFetcher{request: r, deadline: time.Now().Add(wait), mayWait: wait > 0,
		recordsLeft: int(req.MaxRecords), bytesLeft: int(min(max(req.MaxBytes, 1), maxShareBytes))}
	changes := f.decode(req)
	refusal := checkShareFetch(req, &f.topics)
	if refusal == nil {
		f.session, refusal = r.shareSession(req.GroupID, req.MemberID, req.ShareSessionEpoch)
	}
	var fetched []ShareTopic
	isFinal := req.ShareSessionEpoch == finalEpoch
	if refusal == nil && !isFinal {
		fetched, refusal = f.session.Update(changes)
	}
	if refusal != nil {
		r.noteGroupError(orEmpty(req.GroupID), nil, refusal)
		resp.ErrorCode, resp.ErrorMessage = r.fail(refusal)
		return
	}

	ackContext, cancelAcks := context.WithTimeout(r.sessionContext(), shareCallTimeout)
	defer cancelAcks()
	f.lock = r.acknowledge(ackContext, f.session, &f.topics, req.IsRenewAck)
	switch {
	case isFinal:
		r.closeShareSession(f.session, sharegroup.ClientLeft)
	case f.recordsLeft > 0:
		var cancel context.CancelFunc
		f.calls, cancel = context.WithDeadline(r.ctx, f.deadline.Add(shareCallTimeout))
		defer cancel()
		if f.topics.hasAcks() {
			f.deadline = time.Now().Add(min(wait, maxWaitAfterAcks))
		}
		sources := f.withoutMoved(f.bindAll(*req.GroupID, fetched))
		if len(fetched) > 0 && len(sources) == 0 { // the client must not ask again at once
			sleep(f.ctx, min(sharePause, time.Until(f.deadline)))
		}
		f.collect(sources)
	}
	f.respond(resp)
}

// decode takes the request's partitions and acknowledgements, and returns the changes of its session.
func (f *shareFetcher) decode(req *kmsg.ShareFetchRequest) (changes []shareChange) {
	at := map[uuid]int{}
	changeOf := func(id uuid) *shareChange {
		if _, exists := at[id]; !exists {
			at[id] = len(changes)
			changes = append(changes, shareChange{Topic: id})
		}
		return &changes[at[id]]
	}
	for _, t := range req.Topics {
		for _, named := range t.Partitions {
			p, change := f.topics.topic(t.TopicID).partition(model.Partition(named.Partition)), changeOf(t.TopicID)
			change.Add = append(change.Add, p.number)
			for _, b := range named.AcknowledgementBatches {
				p.batches = append(p.batches, sharegroup.Batch{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes})
			}
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, number := range t.Partitions {
			change := changeOf(t.TopicID)
			change.Remove = append(change.Remove, model.Partition(number))
		}
	}
	return changes
}

func checkShareFetch(req *kmsg.ShareFetchRequest, topics *shareTopics) *kafka.Error {
	hasLimits := req.MaxWaitMillis != 0 || req.MinBytes != 0 || req.MaxBytes != 0 || req.MaxRecords != 0
	switch {
	case req.ShareSessionEpoch == shareOpeningEpoch && topics.hasAcks():
		return kafka.Errorf(kafka.InvalidRequest, "a request that opens a share session cannot acknowledge records")
	case req.IsRenewAck && hasLimits:
		return kafka.Errorf(kafka.InvalidRequest, "a request that renews locks cannot wait or fetch")
	case req.ShareAcquireMode < 0 || req.ShareAcquireMode > maxAcquireMode:
		return kafka.Errorf(kafka.InvalidRequest, "acquire mode %d is unknown", req.ShareAcquireMode)
	}
	return nil
}

// bindAll returns the session's topics that have a usable subscription, and reports the others.
func (f *shareFetcher) bindAll(group string, topics []ShareTopic) (sources []shareSource) {
	refs := f.resolveTopics(len(topics), true, func(i int) (string, uuid) { return "", topics[i].ID })
	bindings, errs := make([]*call.ShareBinding, len(topics)), make([]*model.Error, len(topics))
	parallel(len(topics), func(i int) {
		if errs[i] = refs[i].err; errs[i] == nil {
			bindings[i], errs[i] = f.bindInSession(group, topics[i].ID, refs[i])
		}
	})
	for i, t := range topics {
		source := shareSource{id: t.ID, topic: refs[i], partitions: t.Partitions}
		if errs[i] != nil {
			f.failSource(source, bindError(source.topic, errs[i]))
			continue
		}
		known, _ := slices.BinarySearch(t.Partitions, model.Partition(bindings[i].Partitions))
		missing := shareSource{id: t.ID, partitions: t.Partitions[known:]}
		f.failSource(missing, kafka.Errorf(kafka.UnknownTopicOrPartition, "the topic has no such partition"))
		source.partitions = t.Partitions[:known:known]
		f.session.Use(t.ID, func(c *sharegroup.Consumer) {
			c.Bind(bindings[i])
			source.isKeyOrdered = c.KeyOrdered()
			f.lock = shorterLock(f.lock, c.LockDuration())
		})
		if known > 0 {
			sources = append(sources, source)
		}
	}
	return sources
}

// bindInSession remembers since when a topic is unavailable. A subscription needs the end of every partition, and one
// that started at the ends after an outage would skip what the other partitions had received meanwhile.
func (f *shareFetcher) bindInSession(group string, id uuid, topic topicRef) (*call.ShareBinding, *model.Error) {
	var waitsSince model.Wall
	f.session.Use(id, func(c *sharegroup.Consumer) { waitsSince = c.WaitsSince() })
	began := access.WallNow()
	binding, err := f.bind(f.calls, group, topic, waitsSince)
	if err != nil && (err.Code == model.Unavailable || err.Code == model.DeadlineExceeded) {
		f.session.Use(id, func(c *sharegroup.Consumer) { c.NoteUnavailable(began) })
	}
	return binding, err
}

// bindError does not reveal the name of a topic ID to a caller that may not use the topic.
func bindError(topic topicRef, err *model.Error) *kafka.Error {
	switch {
	case isUnusable(err):
		return &kafka.Error{Code: kafka.InvalidRequest, Message: err.Message}
	case err.Code == model.PermissionDenied:
		return kafka.Errorf(kafka.TopicAuthorizationFailed, "the principal may not consume the topic or its subscription")
	case err.Reason == call.ReasonInconsistentProtocol:
		return &kafka.Error{Code: kafka.GroupIDNotFound, Message: err.Message}
	}
	return &kafka.Error{Code: topic.code(kafka.ReadCode(err), err), Message: err.Message}
}

func (f *shareFetcher) failSource(s shareSource, err *kafka.Error) {
	for _, number := range s.partitions {
		if !f.topics.has(s.id, number) {
			if f.unnamedErrors++; f.unnamedErrors > maxUnnamedErrors {
				continue // the client refreshes its metadata because of the others
			}
		}
		if p := f.topics.topic(s.id).partition(number); p.acquired == nil {
			p.fetchErr = err
		}
	}
}

// collect acquires records until it has some, or the wait is over. Only a fetch of one topic waits in its pull, because
// the pulls of several could each acquire a whole response.
func (f *shareFetcher) collect(sources []shareSource) {
	for len(sources) > 0 && f.ctx.Err() == nil {
		began, wait := time.Now(), time.Duration(0)
		if len(sources) == 1 && f.mayWait {
			wait = min(max(minPullWait, time.Until(f.deadline)), maxPullWait)
		}
		sources = slices.DeleteFunc(sources, func(s shareSource) bool { return !f.pull(s, wait) })
		if f.hasRecords || len(sources) == 0 || time.Until(f.deadline) <= 0 {
			return
		}
		if len(sources) > 1 && f.watch(sources) {
			continue
		}
		if !sleep(f.ctx, min(sharePause-time.Since(began), time.Until(f.deadline))) {
			return
		}
	}
}

func (f *shareFetcher) newPull(s shareSource, wait time.Duration) (pull *call.Pull) {
	maxBytes := f.server.node.Control.ReadLimit(f.ctx, uint32(f.bytesLeft))
	f.session.Use(s.id, func(c *sharegroup.Consumer) {
		partitions := f.server.acquirable(c, s.id, s.partitions)
		if len(partitions) < len(s.partitions) { // the next fetch may be able to name another leader
			f.waitAtMost(sharePause)
		}
		if len(partitions) == 0 {
			return
		}
		pull = c.Pull(partitions, uint32(f.recordsLeft), max(1, maxBytes), wait)
		pull.Client = f.clientInfo()
	})
	return pull
}

func (f *shareFetcher) waitAtMost(d time.Duration) {
	if time.Until(f.deadline) > d {
		f.deadline = time.Now().Add(d)
	}
}

// watch waits until one of the sources may have records, and reports whether that is worth a pull at once.
func (f *shareFetcher) watch(sources []shareSource) (isReady bool) {
	wait := time.Until(f.deadline)
	if len(sources) > maxShareWatches {
		wait = min(wait, 4*sharePause)
	}
	ctx, cancel := context.WithCancel(f.calls)
	defer cancel()
	var running sync.WaitGroup
	var first sync.Once
	for _, s := range sources[:min(len(sources), maxShareWatches)] {
		peek := f.newPull(s, wait)
		if peek == nil {
			continue
		}
		peek.Peek = true
		running.Go(func() {
			_, err := submit[*call.PullResult](ctx, f.request, peek, wait)
			first.Do(func() { isReady = err == nil })
			cancel()
		})
	}
	running.Wait()
	// Messages can be there and yet be unavailable, as behind a busy key. The next watch would find them again at once.
	isReady = isReady && !f.wasWoken
	f.wasWoken = true
	return isReady
}

// pull acquires records from one source, and reports whether another try can succeed.
func (f *shareFetcher) pull(s shareSource, wait time.Duration) (isUsable bool) {
	if f.recordsLeft <= 0 || f.bytesLeft <= 0 || !f.session.HasRoom() {
		return true
	}
	pull := f.newPull(s, wait)
	if pull == nil { // the session was closed, or the node is releasing its keys; the client must not ask again at once
		return true
	}
	var result *call.PullResult
	began, deadline := time.Now(), f.deadline
	if f.hasRecords {
		deadline = time.Time{}
	}
	err := f.retryThrottled(deadline, func() (err *model.Error) {
		pull.Wait = min(wait, max(minPullWait, time.Until(f.deadline)))
		result, err = f.submitPull(new(*pull))
		return err
	})
	if err == nil && result.WaitLimit > 0 && began.Add(result.WaitLimit).Before(f.deadline) {
		f.deadline = began.Add(result.WaitLimit)
	}
	if err == nil && len(result.Ranges) > 0 {
		err = f.acquire(s, pull, result)
	}
	// The member's session in the subscription can end during a pull, and the next one starts another.
	if err == nil || err.Reason == model.ReasonThrottled || err.Reason == model.ReasonFenced {
		return true
	}
	f.failSource(s, &kafka.Error{Code: kafka.ReadCode(err), Message: err.Message})
	return false
}

// submitPull lets a pull end even if the client leaves or the node drains. A canceled one may have leased records that
// nobody knows of, and those would wait for their locks.
func (f *shareFetcher) submitPull(pull *call.Pull) (*call.PullResult, *model.Error) {
	deadline, _ := f.calls.Deadline()
	ctx, cancel := context.WithDeadline(f.sessionContext(), deadline)
	defer cancel()
	result, err := submit[*call.PullResult](ctx, f.request, pull, 0) // a drain cancels the calls that state a wait
	if err != nil || f.ctx.Err() == nil {
		return result, err
	}
	if len(result.Ranges) > 0 {
		f.cleanUp(sharegroup.Withdraw(pull, result))
	}
	return nil, engine.StoppingError() // a client that is still there reads the metadata at once
}

// acquire puts a pull's messages into the response, or gives them back.
func (f *shareFetcher) acquire(s shareSource, pull *call.Pull, result *call.PullResult) *model.Error {
	acquired := sharegroup.ByPartition(result)
	records, err := f.encode(s, result, acquired)
	partitions := make([]model.Partition, len(acquired))
	for i := range acquired {
		partitions[i] = acquired[i].Partition
	}
	isAcquired := false
	f.session.Use(s.id, func(c *sharegroup.Consumer) {
		isAcquired = err == nil && len(f.server.acquirable(c, s.id, partitions)) == len(partitions)
		if isAcquired {
			c.Acquire(result, f.server.monotonic())
		}
	})
	if !isAcquired {
		// Messages that cannot be decoded are left to expire, so that they use up their attempts.
		if err == nil || err.Code != model.DataLoss {
			f.cleanUp(sharegroup.Withdraw(pull, result))
		}
		return err
	}
	for i := range acquired {
		p := f.topics.topic(s.id).partition(acquired[i].Partition)
		p.acquired, p.records = &acquired[i], records[i]
		f.bytesLeft -= len(records[i])
		f.copiedBytes += len(records[i])
		for at := range acquired[i].Ranges {
			r := &acquired[i].Ranges[at]
			f.recordsLeft -= int(r.To - r.From)
			r.Batches = nil // they can be much larger than the records
		}
	}
	f.hasRecords = true
	return nil
}

// encode returns the Kafka batches of each partition, and charges them until the response is written.
func (f *shareFetcher) encode(s shareSource, result *call.PullResult, acquired []sharegroup.Acquired,
) (records [][]byte, err *model.Error) {
	control := f.server.node.Control
	// The records of a cut batch are not compressed again, because a consumer mostly gets only a few of them.
	encoder := kafka.Encoder{Unpack: control.Decoder.Unpack, Zstd: true}
	end, err := control.BeginExpansion(f.calls, admission.Decoded, result.Ranges)
	if err != nil {
		return nil, err
	}
	defer end()
	size := 0
	for i := range acquired {
		buffer, release := borrowRecords(estimateAcquired(&encoder, &acquired[i]))
		encoded, failure := acquired[i].Append(buffer, &encoder)
		f.keepBorrowed(buffer, encoded, release)
		if failure != nil {
			return nil, model.Errorf(model.DataLoss, "partition %d: %v", acquired[i].Partition, failure)
		}
		kafka.SetLeaderEpoch(encoded, kafka.FirstEpoch(s.topic.id))
		records = append(records, encoded)
		size += cap(encoded)
	}
	// The frame is a copy. Refusing that would close the connection, which releases all records of its sessions.
	memory := control.Responses.Hold(engine.ClientOf(f.ctx))
	if size < admission.LargeResponseBytes {
		memory.Force(size)
	} else if !memory.TakeInTurn(size, size) {
		return nil, errNoRoom
	}
	f.hold(memory.Release)
	f.hasReserved = true
	return records, nil
}

func estimateAcquired(encoder *kafka.Encoder, a *sharegroup.Acquired) (total int) {
	for _, r := range a.Ranges {
		size, _ := estimateRecords(encoder, &call.FetchResult{Batches: r.Batches, Offset: r.From, Next: r.To})
		total += size
	}
	return total
}

func (f *shareFetcher) respond(resp *kmsg.ShareFetchResponse) {
	resp.AcquisitionLockTimeoutMillis = int32(cmp.Or(f.lock, model.DefaultShareAckDeadline).Milliseconds())
	for _, t := range f.topics.list {
		out := kmsg.ShareFetchResponseTopic{TopicID: t.id}
		for _, p := range t.partitions {
			out.Partitions = append(out.Partitions, f.describePartition(p))
		}
		resp.Topics = append(resp.Topics, out)
	}
	resp.NodeEndpoints = f.describeLeaders()
}

func (f *shareFetcher) describePartition(p *sharePartition) kmsg.ShareFetchResponseTopicPartition {
	out := kmsg.NewShareFetchResponseTopicPartition()
	out.Partition, out.Records = int32(p.number), []byte{}
	out.ErrorCode, out.ErrorMessage = f.fail(p.fetchErr)
	out.AcknowledgeErrorCode, out.AcknowledgeErrorMessage = f.fail(p.ackErr)
	if p.leader != nil {
		out.CurrentLeader.LeaderID = p.leader.broker.ID
		out.CurrentLeader.LeaderEpoch = p.leader.epoch
	} else if p.fetchErr != nil {
		out.CurrentLeader.LeaderID, out.CurrentLeader.LeaderEpoch = -1, -1 // clients would follow a hint of broker 0
	}
	if p.acquired == nil {
		return out
	}
	out.Records = p.records
	for _, r := range p.acquired.Ranges {
		out.AcquiredRecords = append(out.AcquiredRecords, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
			FirstOffset: int64(r.From), LastOffset: int64(r.To) - 1, DeliveryCount: int16(r.Attempt)})
	}
	return out
}
