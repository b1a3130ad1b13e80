package tail

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// lookupInterval is how soon a new partition is noticed. A lookup usually reads only the node's own catalog.
	lookupInterval = time.Second
	// lookupTimeout is how soon the client leaves a node that is cut off, once a partition has failed.
	lookupTimeout = 2 * time.Second
	// maxSilence is how long no poll or read may succeed before the reader tests its node. Their own timeouts are longer.
	maxSilence = pollWait + 250*time.Millisecond
)

// lookupState follows the topic's definition.
type lookupState struct {
	call       *Call // in progress, or nil
	at         model.Mono
	needsFresh bool
	doubtAt    model.Mono // from when lookups are fresh; 0 before the first success
}

func (l *lookupState) noteSuccess(now model.Mono) { l.doubtAt = now.Add(maxSilence) }

func (r *Reader) lookUp(now model.Mono, e *Effects) {
	l := &r.lookup
	if l.call != nil || !e.isDue(now, l.at) {
		return
	}
	// Partitions also fail when this node is cut off. A fresh lookup then fails too, and the client moves on.
	isSilent := l.doubtAt != 0 && now >= l.doubtAt
	fresh := l.needsFresh || r.failures.count > 0 || isSilent
	l.call = e.start(&call.Lookup{Topic: r.cfg.Topic, Fresh: fresh}, lookupTimeout)
}

func (r *Reader) lookupDone(now model.Mono, result call.ClientResult, err *model.Error) {
	l := &r.lookup
	wasFresh := l.call.Request.(*call.Lookup).Fresh
	l.call = nil
	if err != nil {
		l.at = now.Add(max(minRetry, err.RetryAfter))
		// Reads need no metadata quorum, so a silence that has ended meanwhile is no reason to leave the node.
		worksAgain := wasFresh && !l.needsFresh && r.failures.count == 0 && now < l.doubtAt
		if err.Reason != model.ReasonThrottled && (r.isFinal(err) || !worksAgain) {
			r.stop(err)
		}
		return
	}
	topic := &result.(*call.LookupResult).Topic
	mismatch := r.checkTopic(topic)
	l.needsFresh = mismatch != nil
	switch {
	case mismatch == nil:
		l.at = now.Add(lookupInterval)
		r.addPartitions(topic)
	case wasFresh: // otherwise the cursor may come from a node with a newer catalog
		r.stop(mismatch)
	}
}

// checkTopic returns an error unless the topic is the one that the positions belong to.
func (r *Reader) checkTopic(topic *model.Topic) *model.Error {
	if r.cfg.TopicID != 0 && r.cfg.TopicID != topic.ID {
		return model.Errorf(model.NotFound,
			"topic %q was deleted and created again, or the cursor is another topic's; its ID is %d, not %d",
			topic.Name, topic.ID, r.cfg.TopicID)
	}
	if given := r.cfg.Positions; len(given) > 0 {
		if highest := given[len(given)-1].Partition; uint64(highest) >= uint64(len(topic.Partitions)) {
			return model.Invalid("positions", "include partition %d, but topic %q has a partition count of %d",
				highest, topic.Name, len(topic.Partitions))
		}
	}
	for _, end := range r.cfg.Ends {
		if uint64(end.Partition) >= uint64(len(topic.Partitions)) {
			return model.Invalid("ends", "include partition %d, but topic %q has a partition count of %d",
				end.Partition, topic.Name, len(topic.Partitions))
		}
	}
	return nil
}

func (r *Reader) addPartitions(topic *model.Topic) {
	known := len(r.partitions)
	r.cfg.TopicID = topic.ID
	for i := known; i < len(topic.Partitions); i++ {
		position := Position{Partition: model.Partition(i)}
		if known == 0 {
			position = r.firstPosition(position.Partition)
		}
		r.partitions = append(r.partitions, partition{Position: position})
	}
	for _, given := range r.cfg.Positions {
		r.partitions[given.Partition].Position = given
	}
	r.cfg.Positions = nil
	if known == 0 {
		r.initEnds()
	}
	for i := known; i < len(r.partitions); i++ {
		if p := &r.partitions[i]; p.AtTime {
			r.locating.left++
		} else {
			r.setIdle(p)
		}
	}
	if known == 0 && r.cfg.Start.Kind == model.StartOffsets {
		r.start()
	}
}

// firstPosition returns the position of a partition of which nothing is known yet.
func (r *Reader) firstPosition(number model.Partition) Position {
	switch r.cfg.Start.Kind {
	case model.StartEarliest:
		return Position{Partition: number, AtTime: true}
	case model.StartLatest:
		return Position{Partition: number, AtTime: true, Time: r.cfg.Now}
	case model.StartTime:
		return Position{Partition: number, AtTime: true, Time: r.cfg.Start.Time}
	}
	return Position{Partition: number}
}
