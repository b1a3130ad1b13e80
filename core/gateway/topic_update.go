package gateway

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/dlq"
	"github.com/tapedeck/tapedeck/core/kafka/kafkagroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file refuses the updates of a topic that would reorder or delete messages without naming that effect.
// The catalog knows neither cursors nor messages, so the checks precede the change and are not atomic with it.

// topicUpdate is the check of one update.
type topicUpdate struct {
	g       *Gateway
	rq      *request
	asked   *call.UpdateTopic
	cleanup model.Cleanup // as asked for
	topic   *model.Topic  // before the update
}

// check calls then unless it refuses the call. A partition or coordinator that does not respond fails it.
func (u *topicUpdate) check(c *call.Admin, then func()) {
	switch r := call.Unwrap(c.Request).(type) {
	case *call.UpdateTopic:
		u.asked = r
	case *call.ResizeTopic:
		u.asked = &r.UpdateTopic
	}
	if w, ok := c.Request.(*call.WithOptions); ok {
		u.cleanup = w.Cleanup
	}
	if c.Force || u.asked == nil {
		then()
		return
	}
	setsLimit := u.asked.Settings.RetentionTime != 0 || u.asked.Settings.RetentionBytes != 0
	if u.asked.Partitions == 0 && u.cleanup.Policy == 0 && !setsLimit {
		then()
		return
	}
	u.g.refresh(u.rq, func(err *model.Error) {
		if err != nil {
			u.g.reply(u.rq, nil, err)
			return
		}
		u.run(then)
	})
}

func (u *topicUpdate) run(then func()) {
	t, exists := u.g.h.Catalog().Topic(u.asked.Name)
	if !exists || t.IsHidden() || u.asked.Partitions > model.MaxPartitions {
		then() // the catalog refuses it
		return
	}
	u.topic = t
	cleanup, invalid := t.Cleanup.Patch(u.cleanup)
	if invalid != nil {
		then()
		return
	}
	grows := int(u.asked.Partitions) > len(t.Partitions)
	startsCompaction := cleanup.Compacts() && !t.Cleanup.Compacts()
	takesLetters := u.g.h.Catalog().CountDeadLetterSources(t.Name) > 0
	if startsCompaction && takesLetters {
		u.refuse("is a dead-letter topic. "+lettersAreLost, cleanupFlag(cleanup))
		return
	}
	compactsOldLetters := startsCompaction && t.WasDeadLetterTopic
	startsRetention := t.Cleanup.Policy == model.CleanupCompact && cleanup.Policy != model.CleanupCompact
	lowered := u.loweredLimits(cleanup)
	if !grows && !startsCompaction && !startsRetention && lowered == noRetentionLimits {
		then()
		return
	}
	u.locate(func(logs []*call.Located) {
		exceedsLimit := slices.ContainsFunc(logs, func(l *call.Located) bool {
			return l.Bytes > lowered.bytes || u.hasExpired(l, lowered.age)
		})
		remembersIDs := slices.ContainsFunc(logs, func(l *call.Located) bool { return l.RemembersIDs })
		switch {
		case grows && remembersIDs:
			u.refuse(fmt.Sprintf("remembers message IDs. More partitions would move keys and IDs, so that a repeat "+
				"would be stored again. Stop the publishers that set IDs, wait for the id_window of %v, and add the "+
				"partitions", t.IDWindow()), u.partitionsFlag())
		case countFrom(logs, nil) == 0:
			then()
		case grows && cleanup.Compacts():
			u.refuse("is compacted and has messages. More partitions would move keys, and no update or tombstone would "+
				"replace the value that a key leaves behind. Copy the messages to a new topic with more partitions",
				u.partitionsFlag())
		case compactsOldLetters:
			u.refuse("was a dead-letter topic, and has messages. "+lettersAreLost, cleanupFlag(cleanup))
		case startsRetention && u.exceededLimit(logs) != "":
			u.refuse(fmt.Sprintf("has messages beyond its %s, which has no effect under the policy compact. The new "+
				"policy would delete them, even the latest of a key. Set the limit that you want in the same update",
				u.exceededLimit(logs)), cleanupFlag(cleanup))
		case startsCompaction:
			// Without a backlog, a lower limit deletes nothing unread either.
			u.findReaders(func(readers []topicReader) { u.checkCompaction(readers, logs, cleanup, then) })
		case grows || exceedsLimit:
			u.findReaders(func(readers []topicReader) {
				limits := &limitCheck{topicUpdate: u, limits: lowered, readers: readers, logs: logs, then: then}
				if grows {
					limits.then = func() { u.checkOrder(readers, logs, then) }
				}
				limits.checkFrom(0)
			})
		default:
			then()
		}
	})
}

const lettersAreLost = "Compaction would delete all but the last dead letter of each key"

// locate passes the bounds of all partitions to then.
func (u *topicUpdate) locate(then func([]*call.Located)) {
	logs := make([]*call.Located, len(u.topic.Partitions))
	left := len(logs)
	for p, id := range u.topic.Partitions {
		gapFinder{u.g, u.rq, id, u.rq.deadline}.locateCursor(0, func(l *call.Located, err *model.Error) {
			if err != nil {
				u.g.reply(u.rq, nil, err)
				return
			}
			logs[p] = l
			left--
			if left == 0 && !u.rq.done {
				then(logs)
			}
		})
		if u.rq.done {
			return
		}
	}
}

// countFrom returns the number of offsets from the cursors on. A partition without a cursor counts whole.
func countFrom(logs []*call.Located, cursors []call.CursorState) (count uint64) {
	from := map[model.Partition]model.Offset{}
	for _, c := range cursors {
		from[c.Partition] = c.Cursor
	}
	for p, l := range logs {
		count += l.Gaps.Count(max(from[model.Partition(p)], l.LogStart), l.HighWatermark)
	}
	return count
}

// topicReader is a subscription, a consumer group, or the redrive for which dead letters wait.
type topicReader struct {
	name      string // for a refusal
	isOrdered bool
	isRedrive bool
	cursors   []call.CursorState
}

// backlog names the messages that the reader lacks, and says how to empty them.
func (r topicReader) backlog() (messages, remedy string) {
	if r.isRedrive {
		return "waiting dead letters", "Redrive or dismiss them first"
	}
	return "unacknowledged messages of " + r.name, "Consume them first"
}

// findReaders passes the topic's readers to then.
func (u *topicUpdate) findReaders(then func([]topicReader)) {
	var readers []topicReader
	var describe func([]*model.Subscription)
	describe = func(left []*model.Subscription) {
		if len(left) == 0 {
			u.findGroups(func(groups []topicReader) { u.addRedrive(append(readers, groups...), then) })
			return
		}
		s := left[0]
		askFor(u.g, u.rq, s.Coordinator, &call.Describe{Target: u.g.targetOf(s)}, func(d *call.Description) {
			isOrdered := s.Settings.Mode != model.ModeShared || s.Settings.KeyOrdered
			readers = append(readers, topicReader{name: "subscription " + s.Ref(), isOrdered: isOrdered, cursors: d.Cursors})
			describe(left[1:])
		})
	}
	describe(u.g.h.Catalog().SubscriptionsOf(u.topic))
}

func (u *topicUpdate) addRedrive(readers []topicReader, then func([]topicReader)) {
	dlq.FindWaiting(requestHost{u.g, u.rq}, u.g.h.Catalog(), u.topic, func(waiting dlq.Waiting) {
		if waiting.Count > 0 {
			readers = append(readers, topicReader{name: "its dead letters", isRedrive: true, cursors: waiting.Oldest})
		}
		then(readers)
	})
}

func (u *topicUpdate) findGroups(then func([]topicReader)) {
	h := requestHost{u.g, u.rq}
	isVisible := func(string) bool { return true }
	if caller, isAuthenticated := h.Caller(); isAuthenticated {
		isVisible = call.PolicyOf(h.Catalog()).RulesOf(caller).ShowGroup
	}
	kafkagroup.FindReaders(h, u.topic, func(groups []kafkagroup.Reader) {
		var readers []topicReader
		for _, g := range groups {
			name := "a consumer group"
			if isVisible(g.Group) {
				name = fmt.Sprintf("consumer group %q", g.Group)
			}
			readers = append(readers, topicReader{name: name, isOrdered: true, cursors: g.Cursors})
		}
		then(readers)
	})
}

// checkOrder calls then if the ordered readers have acknowledged all that the logs held.
func (u *topicUpdate) checkOrder(readers []topicReader, logs []*call.Located, then func()) {
	for _, r := range readers {
		if backlog := countFrom(logs, r.cursors); r.isOrdered && backlog > 0 {
			u.refuse(fmt.Sprintf("has a backlog of %d in %s, which delivers in order. More partitions would "+
				"move keys, so that new messages overtake older ones. Stop the publishers, wait until the lag is 0, add "+
				"the partitions, and start the publishers again", backlog, r.name), u.partitionsFlag())
			return
		}
	}
	then()
}

// checkCompaction calls then if all readers have acknowledged all that the logs held.
func (u *topicUpdate) checkCompaction(readers []topicReader, logs []*call.Located, cleanup model.Cleanup, then func()) {
	for _, r := range readers {
		if backlog := countFrom(logs, r.cursors); backlog > 0 {
			u.refuse(fmt.Sprintf("has a backlog of %d in %s. Compaction would delete all but the latest message of each "+
				"key, also unread ones. Wait until the lag is 0", backlog, r.name), cleanupFlag(cleanup))
			return
		}
	}
	then()
}

// exceededLimit names a stored retention limit that a partition exceeds and the update does not set, or returns "".
func (u *topicUpdate) exceededLimit(logs []*call.Located) string {
	deleting := *u.topic
	deleting.Cleanup.Policy = model.CleanupDelete
	keep, size := deleting.Retention(), deleting.Settings.RetentionBytes
	for _, l := range logs {
		if u.hasExpired(l, keep) && u.asked.Settings.RetentionTime == 0 {
			return fmt.Sprintf("retention of %v", keep)
		}
		isLarge := size > 0 && l.Bytes > size
		if isLarge && u.asked.Settings.RetentionBytes == 0 {
			return fmt.Sprintf("size limit of %d bytes", size)
		}
	}
	return ""
}

func (u *topicUpdate) partitionsFlag() string {
	return fmt.Sprintf("--partitions %d", u.asked.Partitions)
}

func cleanupFlag(c model.Cleanup) string {
	switch c.Policy {
	case model.CleanupCompact:
		return "--cleanup compact"
	case model.CleanupCompactDelete:
		return "--cleanup compact,delete"
	default:
		return "--cleanup delete"
	}
}

// refuse names the command line, because Kafka's requests and the files of apply have no field for an override.
func (u *topicUpdate) refuse(reason, flag string) {
	u.g.reply(u.rq, nil, model.Errorf(model.FailedPrecondition,
		"topic %q %s. To accept that instead, pass force: tapedeck topic update %s %s --force",
		u.topic.Name, reason, u.topic.Name, flag))
}
