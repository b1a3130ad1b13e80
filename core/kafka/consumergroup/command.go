package consumergroup

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// entryVersion is the format of all entries of a coordinator. The kind follows it.
const entryVersion = 5

// kind tells commands apart. Subscriptions use lower numbers.
type kind uint8

const (
	kindRequest kind = 36 // a client's or a restore's
	kindEvict   kind = 37 // a member's session has ended
	kindTimeout kind = 38 // a phase of a rebalance has ended
	kindExpire  kind = 39 // an empty group has been idle
	kindPrune   kind = 40 // topics or messages were deleted; without any, the entry only records the time
	kindAssign  kind = 41 // a group of the consumer type gets a target assignment
	kindSweep   kind = 42 // offsets of a group are old; see offset_expiry.go
)

// OwnsEntry reports whether a coordinator's raft entry belongs to the consumer groups.
func OwnsEntry(data []byte) bool {
	_, data, _ = compat.CutTaggedPrefix(data) // the subscriptions' machine reports an invalid prefix
	if len(data) < 2 || data[0] != entryVersion {
		return false
	}
	k := kind(data[1])
	return kindRequest <= k && k <= kindSweep
}

// limits are the leader's settings for one command, because apply reads no configuration.
type limits struct {
	members, bytes int
	newMember      bool // the leader has allocated the ID with which a member joins
	room           room // computed by apply
}

// command is a raft entry.
type command struct {
	kind             kind
	origin, sequence uint64 // tell the proposing leader which request waits
	at               model.Wall
	untrusted        bool // see logtime

	request call.Request
	limits  limits

	group  string
	member string
	round  uint64
	active model.Wall
	topics []model.TopicID // sorted

	plan *plan
	// For a heartbeat that converts a classic group: the topics that its members read. For a sweep: those with offsets.
	namedTopics []namedTopic
	logStart    logStart // of kindPrune
	startsAging bool     // the group records the uses of its offsets from this request on
	mapVersion  uint64   // for a share group's heartbeat: of the catalog that gives the member its partitions

	recordsChanges bool // the group records when its offsets change from this request on
}

// commandFields lists the fields that were added to released kinds of commands. A request has its own.
var commandFields = tagged.Of(
	tagged.Value(1, "a target assignment", compat.V6, func(c *command) **plan { return &c.plan }, codePlan),
	tagged.List(2, "converting a group", compat.V6, func(c *command) *[]namedTopic { return &c.namedTopics },
		codeNamedTopics),
	tagged.Value(40, "counting lost messages", compat.V7, func(c *command) *logStart { return &c.logStart },
		codeLogStart),
	tagged.Value(41, "expiring offsets", compat.V7, func(c *command) *bool { return &c.startsAging }, (*wire.Codec).Bool),
	tagged.Value(42, "a share member's catalog", compat.V7, func(c *command) *uint64 { return &c.mapVersion },
		wire.Uint[uint64]),
	tagged.Value(43, "timing offsets", compat.V8, func(c *command) *bool { return &c.recordsChanges }, (*wire.Codec).Bool))

// Code implements wire.Coder.
func (v *command) Code(c *wire.Codec) {
	prefix := tagged.CodePrefix(c, commandFields.Feature(v).Since)
	v.codeReleased(c)
	commandFields.CodeSuffix(c, v, prefix)
}

func (v *command) codeReleased(c *wire.Codec) {
	c.Version(entryVersion)
	wire.Uint(c, &v.kind)
	wire.Uint(c, &v.origin)
	wire.Uint(c, &v.sequence)
	wire.Int(c, &v.at)
	c.Bool(&v.untrusted)
	if v.kind != kindRequest {
		wire.String(c, &v.group)
		wire.String(c, &v.member)
		wire.Uint(c, &v.round)
		wire.Int(c, &v.active)
		wire.Slice(c, &v.topics, wire.Uint[model.TopicID])
		return
	}
	wire.Int(c, &v.limits.members)
	wire.Int(c, &v.limits.bytes)
	c.Bool(&v.limits.newMember)
	var request []byte
	if !c.Decoding {
		request = call.Encode(nil, v.request)
	}
	c.Bytes(&request)
	if !c.Decoding || c.Err != nil {
		return
	}
	var err error
	// The state keeps parts of the request, and must not pin the packet that carried the entry.
	v.request, err = call.Decode(bytes.Clone(request))
	if err != nil {
		c.Fail(err)
		return
	}
	v.group, _ = target(v.request)
	if v.group == "" {
		c.Fail(fmt.Errorf("%T names no consumer group", v.request))
	}
}

// target returns the group that a request names, and its sender, which may be nil.
func target(req call.Request) (string, *call.GroupMemberRef) {
	switch req := req.(type) {
	case interface{ Sender() *call.GroupMemberRef }:
		return req.Sender().Group, req.Sender()
	case call.GroupCall:
		return req.GroupName(), nil
	case *call.ImportGroup:
		return req.Name, nil
	}
	return "", nil
}

// outcome is the result of a command.
type outcome struct {
	group   *consumerGroup // nil if the command was about none
	resumed bool           // see consumerGroup.join
	// reassigned says that a heartbeat has changed its member's assigned partitions.
	reassigned bool
	losses     []loss.Event
	err        *model.Error
}

// NotFound returns the error for a group that does not exist.
func NotFound(name string) *model.Error {
	return model.Errorf(model.NotFound, "consumer group %q does not exist", name)
}

func (s *state) apply(c *command) (out outcome) {
	s.used = true
	s.clock.Move(c.at, c.untrusted)
	if c.kind == kindPrune {
		s.prune(c.topics)
		if c.logStart.offset > 0 {
			out.losses = s.recordLogStart(c.logStart)
		}
		return out
	}
	g, exists := s.group(c.group)
	out.group = g
	_, deletesGroup := c.request.(*call.DeleteGroup)
	commit, _ := c.request.(*call.CommitOffsets)
	deletesOffsets := commit != nil && commit.Delete
	needsGroup := c.kind != kindRequest || deletesGroup || deletesOffsets
	switch {
	case needsGroup && !exists:
		out.err = NotFound(g.Name)
	case deletesGroup && len(g.members) > 0:
		out.err = refuse(call.ReasonGroupInUse, "consumer group %q has %d members; stop them first", g.Name, len(g.members))
	case deletesGroup:
		s.remove(g)
	case c.kind == kindExpire:
		// A join or commit may have been applied since the expiry was proposed.
		stillIdle := len(g.members) == 0 && g.active == c.active
		if stillIdle {
			s.remove(g)
		}
	case c.kind == kindSweep:
		s.sweep(g, c.namedTopics)
	case g.checkRequestType(c.request) != nil:
		out.err = g.checkRequestType(c.request)
	default:
		out = s.change(g, exists, c)
	}
	return out
}

// change applies a command to a group, and creates the group if the command gives it any content.
func (s *state) change(g *consumerGroup, exists bool, c *command) outcome {
	out := outcome{group: g}
	l := c.limits
	principal := ""
	if req, ok := c.request.(interface{ Charge() *call.GroupCharge }); ok {
		principal = req.Charge().Principal
	}
	if c.plan != nil {
		principal, l.bytes = g.owner, c.plan.limitBytes
	}
	l.room = s.roomFor(g, exists, principal, l.bytes)
	countedBytes := 0 // the group's part of s.bytes
	if exists {
		countedBytes = g.size()
	}
	if c.startsAging {
		g.startAging()
	}
	if c.recordsChanges && g.changes == nil {
		g.startAging()
		g.resetChanges(g.active)
	}
	hadMembers := len(g.members) > 0
	switch req := c.request.(type) {
	case *call.JoinGroup:
		out.resumed, out.err = g.join(req, l)
	case *call.ConsumerHeartbeat:
		s.mapVersion = max(s.mapVersion, c.mapVersion)
		out.reassigned, out.err = g.heartbeat(req, c.namedTopics, l)
	case *call.SyncGroup:
		out.err = g.assign(req, l)
	case *call.LeaveGroup:
		out.err = g.leave(req)
	case *call.CommitOffsets:
		s.mapVersion = max(s.mapVersion, req.MapVersion)
		if req.Delete {
			out.err = g.deleteOffsets(req.Offsets)
		} else {
			out.err = g.commit(req, l)
		}
	case *call.ImportGroup:
		s.mapVersion = max(s.mapVersion, req.MapVersion)
		s.imported = true
		g.ProtocolType = cmp.Or(g.ProtocolType, req.ProtocolType)
		g.store(req.Offsets, false) // an offset that the group already has is no older than the backup's
	default:
		out.err = s.applyTimer(g, c, l)
	}
	if out.err != nil {
		return out
	}
	hasContent := len(g.members) > 0 || len(g.offsets) > 0
	if !exists && !hasContent {
		return out
	}
	g.active = s.clock.Aged
	g.followChanges(c.request, hadMembers, s.clock.Aged)
	g.recordUses(c.request, hadMembers, s.clock.Aged)
	size := g.size()
	s.charge(g.owner, -countedBytes)
	if principal != "" && size > countedBytes {
		g.owner = principal
	}
	s.charge(g.owner, size)
	if !exists {
		i, _ := s.search(g.Name)
		s.groups = slices.Insert(s.groups, i, g)
	}
	return out
}

// applyTimer applies a timer's command, which can be late or repeated: the member may have left, or the phase may
// have ended.
func (s *state) applyTimer(g *consumerGroup, c *command, l limits) *model.Error {
	m := g.member(c.member)
	switch {
	case c.kind == kindEvict && m != nil && (m.isClassic() || m.consumer.admitted == c.round):
		g.evict(m)
	case c.kind == kindTimeout && g.round == c.round && g.inRebalance():
		g.timeOut()
	case c.kind == kindAssign && c.plan != nil:
		s.mapVersion = max(s.mapVersion, c.plan.mapVersion)
		return g.applyPlan(c.plan, l)
	}
	return nil
}

// inRebalance reports whether a classic group is between two generations.
func (g *consumerGroup) inRebalance() bool {
	return g.State == call.GroupPreparing || g.State == call.GroupCompleting
}

// prune drops the offsets of deleted topics.
func (s *state) prune(topics []model.TopicID) {
	if len(topics) == 0 {
		return // the entry only records the time
	}
	for _, g := range s.groups {
		s.charge(g.owner, -g.size())
		g.offsets = slices.DeleteFunc(g.offsets, func(o call.GroupOffset) bool {
			_, deleted := slices.BinarySearch(topics, o.TopicID)
			return deleted
		})
		g.forgetRemovedOffsets()
		s.charge(g.owner, g.size())
	}
}
