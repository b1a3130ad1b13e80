package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/internal/authz"
	"github.com/tapedeck/tapedeck/core/internal/dlq"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/internal/pull"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxRedriveMessages bounds the messages of one Redrive.
const maxRedriveMessages = 1000

// deadLetterTopic runs then with a topic and, by partition, the offsets up to which the clients of
// earlier releases have redriven it.
func (g *Gateway) deadLetterTopic(rq *request, name string, n named,
	then func(*model.Topic, map[model.Partition]model.Offset)) {
	if err := model.ValidateTopicName("topic", name); err != nil {
		g.reply(rq, nil, err)
		return
	}
	fresh(g, rq, lookTopic(name, n), func(t *model.Topic) {
		passed := map[model.Partition]model.Offset{}
		s, ok := g.h.Catalog().Subscription(name + "/" + call.RedriveSubscription)
		if !ok || s.Topic != t.ID {
			then(t, passed)
			return
		}
		askFor(g, rq, s.Coordinator, &call.Describe{Target: g.targetOf(s)}, func(d *call.Description) {
			for _, c := range d.Cursors {
				passed[c.Partition] = c.Cursor
			}
			then(t, passed)
		})
	})
}

func isRedriveRecord(catalog call.Catalog, t *model.Topic, s *model.Subscription) bool {
	hasLetters := t.WasDeadLetterTopic || catalog.CountDeadLetterSources(t.Name) > 0
	// The topic leaves its letters to a push or Pub/Sub subscription, whatever its name.
	mayBeResponsible := s.Alias != "" || s.Settings.Push.URL != ""
	return s.Name == call.RedriveSubscription && hasLetters && !mayBeResponsible
}

func (g *Gateway) getRedrive(rq *request, c *call.GetRedrive) {
	names := partitionsOf("positions", c.Positions)
	g.deadLetterTopic(rq, c.Topic, names, func(t *model.Topic, passed map[model.Partition]model.Offset) {
		among := map[model.Partition][]model.Offset{}
		for _, at := range c.Positions {
			among[at.Partition] = append(among[at.Partition], at.Offset)
		}
		backlog := dlq.Backlog(g.h.Catalog(), t)
		hasStates := g.h.Catalog().ClusterVersion() >= compat.V8
		ask := func(p model.Partition) call.Request {
			return &call.ListOpen{From: passed[p], Retained: true, Among: among[p], DeadLetters: true, States: hasStates}
		}
		g.onEach(rq, t, allPartitions(t), ask, func(responses []call.Response) {
			out, states := &call.GetRedriveResult{Backlog: backlog}, map[call.PartitionOffset]call.LetterState{}
			for i, resp := range responses {
				p := model.Partition(i)
				o := resp.(*call.OpenOffsets)
				out.Waiting += o.Count
				out.Backlog.Add(o.DeadLetters)
				for _, offset := range o.Offsets {
					states[call.PartitionOffset{Partition: p, Offset: offset}] = call.LetterWaiting
				}
				for j, state := range o.States[:min(len(o.States), len(among[p]))] {
					states[call.PartitionOffset{Partition: p, Offset: among[p][j]}] = state
				}
			}
			for _, at := range c.Positions {
				out.States = append(out.States, states[at])
			}
			g.reply(rq, out, nil)
		})
	})
}

// redrive reads open dead letters and has their partition transfer them. The partition refuses if
// another redrive has closed one of them meanwhile.
func (g *Gateway) redrive(rq *request, c *call.Redrive) {
	if c.To != "" {
		if err := model.ValidateTopicName("to_topic", c.To); err != nil {
			g.reply(rq, nil, err)
			return
		}
	}
	names := named{"partition", c.Partition}
	g.deadLetterTopic(rq, c.Topic, names, func(t *model.Topic, passed map[model.Partition]model.Offset) {
		r := &redriving{g: g, rq: rq, c: c, topic: t, keyless: map[model.TopicID]model.Partition{}, filters: dlq.Filters{}}
		req := &call.ListOpen{From: max(passed[c.Partition], c.Start), To: c.End, Retained: true,
			Limit: min(cmp.Or(c.MaxMessages, maxRedriveMessages), maxRedriveMessages)}
		g.withRedriveSlot(rq, func() { askFor(g, rq, t.Partitions[c.Partition], req, r.read) })
	})
}

// withRedriveSlot runs then when few enough redrives are in progress. The request is small, but it makes the
// node hold a read, its decoded messages and their new batches.
func (g *Gateway) withRedriveSlot(rq *request, then func()) {
	if rq.done {
		return
	}
	granted := false
	rq.claim = g.redrives.NewClaim(func() {
		granted = true
		then()
	})
	if rq.claim.Take(1) {
		then()
		return
	}
	until := min(rq.deadline, g.h.Now().Add(g.cfg.LeaderWait))
	g.timers.start(rq, until, func() {
		if !granted {
			g.reply(rq, nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, noLeaderPause,
				"this node is running %d other redrives; retry later or use another node", g.cfg.MaxRedrives))
		}
	})
}

// redriving is a Redrive in progress.
type redriving struct {
	g       *Gateway
	rq      *request
	c       *call.Redrive
	topic   *model.Topic
	sources []string
	keyless map[model.TopicID]model.Partition
	filters dlq.Filters
}

var errCompacted = errors.New("compaction has removed it")

// letter is a decoded dead letter.
type letter struct {
	batch.Message
	offset model.Offset
	err    error
	target string // see call.RedriveTarget
	missed string // the failed subscription, if its filter rejects the copy that other subscriptions get
}

func (r *redriving) read(open *call.OpenOffsets) {
	g, offsets := r.g, open.Offsets
	if r.c.Only != nil {
		offsets = []model.Offset{*r.c.Only}
	}
	switch {
	case open.Sending && !r.c.DryRun:
		g.reply(r.rq, nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, noLeaderPause,
			"an earlier redrive of partition %d is not finished; %s", r.c.Partition, cmp.Or(open.Problem, "try again")))
		return
	case len(offsets) == 0:
		g.reply(r.rq, &call.RedriveResult{}, nil)
		return
	case offsets[0] < open.LogStart || offsets[0] >= open.End:
		g.reply(r.rq, nil, model.Errorf(model.NotFound, "partition %d of %s has no message at offset %d",
			r.c.Partition, r.c.Topic, offsets[0]))
		return
	}
	req := &call.Read{Offset: offsets[0], MaxBytes: outbox.MaxBytes, MaxMessages: maxRedriveMessages}
	askFor(g, r.rq, r.topic.Partitions[r.c.Partition], req, func(res *call.ReadResult) {
		views, err := batch.Split(res.Run)
		if err != nil {
			g.reply(r.rq, nil, model.Errorf(model.DataLoss, "read partition %d: %v", r.c.Partition, err))
			return
		}
		var letters []letter
		size, unpack := 0, g.cfg.Unpack
		for _, v := range views {
			size = max(size, v.ExpandedSize())
		}
		g.h.Submit(&work.Job{Flow: work.Flow{Topic: r.topic.ID}, Bytes: size, Held: len(res.Run), Canceled: r.rq.ended,
			Run:  func() { letters = decodeLetters(views, offsets, unpack) },
			Done: func() { r.transfer(letters, open) },
		})
	})
}

// decodeLetters returns the messages at the first offsets, as many as the batches and one transfer hold.
func decodeLetters(views []batch.View, offsets []model.Offset, unpack batch.Unpack) (letters []letter) {
	slicer, bytes := batch.Slicer{Unpack: unpack}, 0
	for _, offset := range offsets {
		holding := pull.Overlapping(views, offset, offset+1)
		if len(views) == 0 || offset >= views[len(views)-1].Next() || bytes > outbox.MaxBytes {
			break
		}
		if len(holding) == 0 {
			letters = append(letters, letter{offset: offset, err: errCompacted})
			continue
		}
		messages, err := slicer.Messages(holding[0], offset, offset+1)
		if err != nil {
			return append(letters, letter{offset: offset, err: errors.New("its batch cannot be decoded")})
		}
		letters, bytes = append(letters, letter{Message: messages[0], offset: offset}), bytes+messages[0].Size()
	}
	return letters
}

func (r *redriving) transfer(letters []letter, open *call.OpenOffsets) {
	g, catalog := r.g, r.g.h.Catalog()
	if catalog == nil || catalog.Version() < g.newest { // it is being rebuilt, and lacks the origins
		g.reply(r.rq, nil, g.behind())
		return
	}
	r.sources = deadLetterSources(catalog, r.c.Topic)
	t := &call.Transfer{Below: open.LogStart, Again: r.c.Only != nil, Catalog: catalog.Version()}
	out := &call.RedriveResult{}
	var batches outbox.Builder
	var examined uint64
	for i := range letters {
		l := &letters[i]
		to, stop := r.route(l)
		if stop != nil && i == 0 {
			g.reply(r.rq, nil, stop)
			return
		}
		if stop != nil || l.err == nil && !batches.Add(to, l.Message) {
			break
		}
		examined++
		out.Next = l.offset + 1
		switch {
		case l.err == nil:
			out.Redriven++
			if catalog.ClusterVersion() >= compat.V8 {
				t.Letters = append(t.Letters, call.CopiedLetter{Offset: l.offset, Topic: to.Topic, Partition: to.Partition})
			} else {
				t.Offsets = append(t.Offsets, l.offset)
			}
			countTarget(out, l.target)
			r.warnOfCompaction(out, to.Topic)
			if l.missed != "" {
				addWarning(out, "subscription "+l.missed+" does not receive the dead letters that its filter now rejects")
			}
		case errors.Is(l.err, errCompacted) && !t.Again:
			// Like a letter that retention has removed, it is not left for the caller to deal with.
			t.Offsets = append(t.Offsets, l.offset)
		default:
			out.Skipped = append(out.Skipped, call.SkippedLetter{Offset: l.offset, Reason: l.err.Error()})
		}
	}
	if t.Batches = batches.Batches(); !t.Again {
		out.Remaining = open.Count - examined
	}
	if r.c.DryRun || len(t.Offsets)+len(t.Letters) == 0 {
		g.reply(r.rq, out, nil)
		return
	}
	askFor(g, r.rq, r.topic.Partitions[r.c.Partition], t, func(*call.Transferred) { g.reply(r.rq, out, nil) })
}

func countTarget(out *call.RedriveResult, name string) {
	i := slices.IndexFunc(out.Targets, func(t call.RedriveTarget) bool { return t.Name == name })
	if i < 0 {
		i = len(out.Targets)
		out.Targets = append(out.Targets, call.RedriveTarget{Name: name})
	}
	out.Targets[i].Messages++
}

// warnOfCompaction adds a warning, once for each topic, if old values are republished to a compacted topic.
func (r *redriving) warnOfCompaction(out *call.RedriveResult, target model.TopicID) {
	t, ok := r.g.h.Catalog().TopicByID(target)
	if !ok || !t.Cleanup.Compacts() {
		return
	}
	effect := "each redriven message replaces any newer value of its key, and revives the key if it was deleted"
	if r.c.To == "" {
		effect = "the latest values stay, but the failed subscription and fetches " +
			"read each redriven message after any newer value or deletion of its key"
	}
	addWarning(out, "topic "+t.Name+" is compacted: "+effect)
}

func addWarning(out *call.RedriveResult, warning string) {
	if !slices.Contains(out.Warnings, warning) {
		out.Warnings = append(out.Warnings, warning)
	}
}

// route restores a letter's original attributes and returns its destination. It sets the letter's
// error if that is to be skipped, and returns an error if the redrive has to stop before it.
func (r *redriving) route(l *letter) (to outbox.Destination, stop *model.Error) {
	catalog, origin := r.g.h.Catalog(), deadletter.Native(l.Attributes, "topic")
	switch {
	case l.err != nil:
	case deadletter.Native(l.Attributes, "decode-error") != "":
		l.err = errors.New("part of a batch that cannot be decoded, not a message")
	case origin == "":
		l.err = errors.New("not a dead letter (no source topic attribute)")
	case r.c.To == "" && !slices.Contains(r.sources, origin) && r.check(&call.GetTopic{Name: origin}) == nil:
		// Any publisher can set the attribute. A topic that the caller cannot see is denied below, source or not.
		l.err = fmt.Errorf("topic %.200q has no subscription that sends dead letters here", origin)
	}
	name := cmp.Or(r.c.To, origin)
	if l.err != nil && r.c.To == "" {
		return to, nil
	}
	if denied := r.check(&call.Publish{Topic: name}); denied != nil {
		return to, model.Errorf(denied.Code, "publish to %.200q: %s", name, denied.Message)
	}
	t, missing := lookTopic(name, named{})(catalog)
	if missing == nil {
		missing = t.CheckAttached()
	}
	switch {
	case missing != nil && r.c.To != "": // one error for a mistyped name, instead of one for each letter
		return to, missing
	case missing != nil:
		l.err = fmt.Errorf("topic %q was deleted", name)
	case l.err == nil:
		to = r.address(l, t)
	}
	return to, nil
}

// check returns an error if the caller may not make a call.
func (r *redriving) check(c call.Client) *model.Error {
	if u := r.rq.guard; u != nil {
		return authz.Check(r.g.h.Catalog(), u.Caller, c, u.Now)
	}
	return nil
}

func (r *redriving) address(l *letter, t *model.Topic) outbox.Destination {
	to := outbox.Destination{Topic: t.ID, Partition: r.partition(l, t)}
	l.target = t.Name
	ref := deadletter.Native(l.Attributes, "subscription")
	l.Attributes = deadletter.WithoutOrigin(l.Attributes)
	failed, exists := r.g.h.Catalog().Subscription(ref)
	exists = exists && failed.Topic == t.ID
	isRejected := exists && r.filters.Rejects(failed, l.Attributes)
	switch {
	case r.c.To != "":
		if isRejected {
			l.missed = ref
		}
	case !exists:
		l.err = fmt.Errorf("subscription %.260q does not exist", ref)
	case isRejected:
		l.err = fmt.Errorf("the filter of subscription %q rejects it", ref)
	default:
		to.Audience = outbox.AudienceOf(failed)
		l.target = ref
	}
	if err := l.Check("message", maxMessage(t)); err != nil {
		l.err = err
	}
	return to
}

// partition needs a letter that still has the attributes of its origin.
func (r *redriving) partition(l *letter, t *model.Topic) model.Partition {
	if _, chosen := r.keyless[t.ID]; !chosen {
		r.keyless[t.ID] = r.g.keyless(t)
	}
	switch {
	case len(l.Key) == 0:
		return r.keyless[t.ID]
	case deadletter.Native(l.Attributes, "topic") == t.Name:
		return dlq.ReturnPartition(&l.Message, t)
	}
	return batch.PartitionIn(t, l.Key)
}
