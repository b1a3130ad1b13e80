package kafkaapi

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxFetchedOffsets bounds the offsets that one OffsetFetch reads, over all its groups.
const maxFetchedOffsets = 1 << 20

// offsetsWithMember is the first version of OffsetFetch that can name a member.
const offsetsWithMember = 9

var errTooManyOffsets = model.Invalid("groups", "have too many offsets for one response")

func (r *request) offsetFetch(req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	isBatched := req.Version >= 8
	groups := req.Groups
	if !isBatched {
		groups = []kmsg.OffsetFetchRequestGroup{asBatched(req)}
	}
	answered := map[string]bool{} // repetitions would multiply the metadata
	room := maxFetchedOffsets
	for i := range groups {
		g := &groups[i]
		if answered[g.Group] {
			continue
		}
		answered[g.Group] = true
		f := offsetFetcher{request: r, byID: req.Version >= offsetsByID, wanted: g.Topics}
		f.out.Group = g.Group
		if req.Version >= offsetsWithMember && (g.MemberID != nil || g.MemberEpoch >= 0) {
			f.sender = &call.GroupMemberRef{Member: orEmpty(g.MemberID), Generation: g.MemberEpoch}
		}
		if room > 0 {
			f.read()
		} else {
			f.err = errTooManyOffsets
		}
		room -= len(f.offsets)
		if kafka.GroupCode(f.err) == kafka.CoordinatorNotAvailable {
			// After this code, librdkafka gives up on the partitions until the next rebalance. After a disconnect, it
			// asks again.
			r.sendElsewhere(f.err)
			return
		}
		resp.Groups = append(resp.Groups, f.response())
	}
	if !isBatched {
		unbatch(resp)
	}
}

func asBatched(req *kmsg.OffsetFetchRequest) kmsg.OffsetFetchRequestGroup {
	g := kmsg.OffsetFetchRequestGroup{Group: req.Group}
	if req.Topics != nil {
		g.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, len(req.Topics))
	}
	for i, t := range req.Topics {
		g.Topics[i].Topic, g.Topics[i].Partitions = t.Topic, t.Partitions
	}
	return g
}

func unbatch(resp *kmsg.OffsetFetchResponse) {
	g := resp.Groups[0]
	resp.ErrorCode, resp.Groups = g.ErrorCode, nil
	for _, t := range g.Topics {
		topic := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

// offsetFetcher answers for one group of an OffsetFetch.
type offsetFetcher struct {
	*request
	byID   bool
	wanted []kmsg.OffsetFetchRequestGroupTopic // nil: all
	sender *call.GroupMemberRef                // nil: not a member

	topics  []topicRef // of wanted; err is also set for a denied one
	offsets []call.GroupOffset
	err     *model.Error // of the whole group
	out     kmsg.OffsetFetchResponseGroup
}

func (f *offsetFetcher) read() {
	f.topics = f.resolveTopics(len(f.wanted), f.byID, func(i int) (string, uuid) {
		return f.wanted[i].Topic, f.wanted[i].TopicID
	})
	if slices.ContainsFunc(f.topics, func(t topicRef) bool { return t.err == errUnconfirmedID }) {
		f.err = errUnconfirmedID
		return
	}
	f.readOffsets()
	if kafka.GroupCode(f.err) != kafka.TopicAuthorizationFailed {
		return
	}
	// A denied topic does not fail the others.
	denials := map[string]*model.Error{}
	for i := range f.topics {
		t := &f.topics[i]
		if _, isChecked := denials[t.name]; !isChecked && t.err == nil {
			_, denials[t.name] = submit[*call.LookupResult](f.ctx, f.request, &call.Lookup{Topic: t.name}, 0)
		}
		if err := denials[t.name]; err != nil && err.Code == model.PermissionDenied {
			t.err = err
		}
	}
	f.readOffsets()
}

func (f *offsetFetcher) readOffsets() {
	c := &call.GetGroup{GroupRef: call.GroupRef{Group: f.out.Group}, Offsets: true, Members: f.sender != nil}
	for _, t := range f.topics {
		if t.err == nil {
			c.Topics = append(c.Topics, t.name)
		}
	}
	group, err := submit[*call.GroupDescription](f.ctx, f.request, c, 0)
	if err == nil && f.sender != nil {
		err = checkMemberEpoch(group, f.sender)
	}
	switch {
	case err == nil:
		f.offsets, f.err = group.Offsets, nil
	case err.Code == model.NotFound:
		f.err = nil
	default:
		f.err = err
	}
}

// checkMemberEpoch requires the current epoch, unlike a commit. As in Kafka, a classic group checks nothing.
func checkMemberEpoch(g *call.GroupDescription, sender *call.GroupMemberRef) *model.Error {
	if g.Type != call.GroupConsumer {
		return nil
	}
	at := slices.IndexFunc(g.Members, func(m call.GroupMember) bool { return m.ID == sender.Member })
	var reason model.Reason
	switch {
	case at < 0:
		reason = call.ReasonUnknownMember
	case g.Consumers[at].Epoch == sender.Generation:
		return nil
	case g.Consumers[at].Type == call.GroupClassic:
		reason = call.ReasonIllegalGeneration
	default:
		reason = call.ReasonStaleEpoch
	}
	return model.Reasoned(model.FailedPrecondition, reason, 0, "consumer group %q has no member %q with epoch %d",
		g.Name, sender.Member, sender.Generation)
}

// response reports a permanent failure in every partition too. A client that took it for a missing offset would
// reset its position.
func (f *offsetFetcher) response() kmsg.OffsetFetchResponseGroup {
	groupCode := kafka.GroupCode(f.err)
	f.out.ErrorCode = f.code(groupCode)
	committed := map[topicPartition]call.GroupOffset{}
	for _, o := range f.offsets {
		committed[topicPartition{o.Topic, int32(o.Partition)}] = o
		if f.wanted == nil {
			f.add(o.Topic, f.uuidOf(o.TopicID), o, kafka.None)
		}
	}
	answered := map[topicPartition]bool{} // repetitions would multiply the metadata
	for i, t := range f.topics {
		code := groupCode
		if t.err != nil {
			code = cmp.Or(code, t.code(kafka.ReadCode(t.err), t.err))
		}
		for _, p := range f.wanted[i].Partitions {
			key := topicPartition{t.name, p}
			o, isCommitted := committed[key]
			isSameTopic := !t.byID || o.TopicID == t.id
			switch {
			case !isCommitted || !isSameTopic || code != kafka.None:
				o = call.GroupOffset{Partition: model.Partition(p), Offset: call.NoOffset}
			case answered[key]:
				continue
			default:
				answered[key] = true
			}
			f.add(f.wanted[i].Topic, f.wanted[i].TopicID, o, code)
		}
	}
	return f.out
}

func (f *offsetFetcher) add(name string, id uuid, o call.GroupOffset, code kafka.Code) {
	n := len(f.out.Topics)
	if n == 0 || f.out.Topics[n-1].Topic != name || f.out.Topics[n-1].TopicID != id {
		f.out.Topics = append(f.out.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: name, TopicID: id})
	}
	topic := &f.out.Topics[len(f.out.Topics)-1]
	epoch := kafka.EpochOfOffset(kafka.FromCommitted(o.Epoch), o.TopicID)
	topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: int32(o.Partition),
		Offset: o.Offset, LeaderEpoch: epoch, Metadata: &o.Metadata, ErrorCode: f.code(code)})
}
