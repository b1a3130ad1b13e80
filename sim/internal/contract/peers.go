package contract

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Item kinds of the packet format.
const (
	itemRaft     = 2
	itemRequest  = 3
	itemResponse = 4
)

// faultyPeer sends well-formed packets with invalid contents in the name of a running node.
type faultyPeer struct {
	*cluster
	headers map[model.NodeID][]byte // of the latest packet that each node sent to target
	target  *world.Node
	calls   uint64
	reply   *response // to the latest call
}

// invalidPeerMessages checks that replicas validate what other nodes send them.
func invalidPeerMessages(c *cluster) {
	p := &faultyPeer{cluster: c, headers: map[model.NodeID][]byte{}}
	c.create()
	c.Intercept(func(from model.NodeID, packet []byte) (model.NodeID, []byte) {
		p.observe(from, packet)
		return "", nil
	})
	c.startNodes()
	c.admin(&call.CreateTopic{Name: "t"})
	published, group := c.publish(2), c.topic("t").Topic.Partitions[0]
	p.invalidCalls(group)
	for _, mode := range []model.Mode{model.ModeOrdered, model.ModeShared} {
		c.subscribe("s", settings{Mode: mode})
		p.invalidCoordinatorCalls()
		c.admin(&call.DeleteSubscription{Subscription: sub})
	}
	for _, g := range c.anyNode().Host.Shard().Replicas() {
		p.invalidRaftMessages(g)
	}
	c.equal("messages", c.read("t"), published)
}

// callID is in the range of replica copies, whose IDs do not affect the detection of repeated calls.
func (p *faultyPeer) callID() uint64 { return 1<<63 | 1<<62 | p.calls }

func (p *faultyPeer) observe(from model.NodeID, packet []byte) {
	if p.target == nil {
		return
	}
	if view, _ := core.DecodePacket(packet); view.To == p.target.Host.Shard().Incarnation() {
		const headerFields = 11 // after the format
		in := wire.Codec{Buf: packet, Decoding: true}
		compat.Packet.Code(&in, 0)
		for range headerFields {
			wire.Uint(&in, new(uint64))
		}
		p.headers[from] = slices.Clone(packet[:len(packet)-len(in.Buf)])
	}
	prefix := wire.Codec{Buf: []byte{itemResponse}}
	wire.Uint(&prefix, new(p.callID()))
	if _, rest, found := bytes.Cut(packet, prefix.Buf); found {
		var body []byte
		in := wire.Codec{Buf: rest, Decoding: true}
		call.CodeError(&in, &p.reply.err)
		in.Bytes(&body)
		p.reply.done = true
		result, _ := call.Decode(body) // empty after an error
		if acked, ok := result.(*call.Acked); ok && len(acked.Results) > 0 {
			p.reply.err = acked.Results[0].Err
		}
	}
}

// sender returns the node in whose name packets go to the group's current leader.
func (p *faultyPeer) sender(g model.GroupID) *world.Node {
	p.settle()
	if leader := p.LeaderOf(g); leader != p.target {
		p.target = leader
		clear(p.headers)
	}
	from := p.Nodes[(p.target.Index+1)%len(p.Nodes)]
	p.eventually("a packet to the leader", func() bool { return p.headers[from.ID] != nil })
	return from
}

func (p *faultyPeer) inject(from *world.Node, item byte, encode func(*wire.Codec)) {
	out := &wire.Codec{Buf: append(slices.Clone(p.headers[from.ID]), item)}
	encode(out)
	p.Net.Send(from.ID, p.target.ID, out.Sealed().Join())
}

func (p *faultyPeer) call(g model.GroupID, body []byte) *model.Error {
	p.eventually("a response from the leader", func() bool {
		p.calls, p.reply = p.calls+1, &response{}
		p.inject(p.sender(g), itemRequest, func(out *wire.Codec) {
			wire.Uint(out, new(p.callID()))
			wire.Uint(out, &g)
			out.Bytes(&body)
		})
		err := p.await(p.reply).err
		return err == nil || err.Reason != model.ReasonNotLeader && err.Code != model.Unavailable
	})
	return p.reply.err
}

func (p *faultyPeer) rejected(g model.GroupID, want any, requests ...call.Request) {
	for i, q := range requests {
		p.failed(fmt.Sprintf("call %d (%T) to group %d", i+1, q, g), p.call(g, call.Encode(nil, q)), want)
	}
}

func (p *faultyPeer) invalidCalls(group model.GroupID) {
	valid := call.Encode(nil, &call.DeleteTopic{Name: "t"})
	short := valid[:len(valid)-1]
	for i, body := range [][]byte{nil, {0xff}, short, slices.Concat(short, []byte{2}), slices.Concat(valid, []byte{0}),
		call.Encode(nil, &call.WithOptions{Request: &call.WithOptions{}})} {
		p.failed(fmt.Sprint("undecodable call ", i), p.call(model.MetaGroup, body), model.Unimplemented)
	}
	p.rejected(model.MetaGroup, model.Internal, &call.Read{})
	p.rejected(model.MetaGroup, model.InvalidArgument, &call.CreateSubscription{Topic: "t+", Name: "s"},
		&call.CreateSubscription{Topic: "t", Name: "S"}, &call.OpenProducer{Name: "P"},
		&call.CreateSubscription{Topic: "t", Name: "s", Start: model.Start{Kind: 99}},
		&call.CreateSubscription{Topic: "t", Name: "s", StartsAt: make([]model.Offset, 10_001)})
	b := batch.Encode(p.messages(1), batch.Options{})
	p.rejected(group, model.Unimplemented, &call.Barrier{})
	p.rejected(group, model.InvalidArgument, &call.Append{}, &call.Append{Batch: b[:len(b)-1]},
		&call.Append{Batch: slices.Concat(b, b)}, &call.Fence{Producer: 1}, &call.Fence{Epoch: 1},
		&call.Read{Filter: "("}, &call.Locate{Where: model.Start{Kind: model.StartOffsets + 1}})
}

func (p *faultyPeer) invalidCoordinatorCalls() {
	m := p.member(sub)
	p.equal("deliveries", m.pull(), span(0, 2))
	p.must(&call.Snapshot{Subscription: sub, Name: "saved"})
	before, t, g := p.subscription(), call.Target{Subscription: sub}, m.last.Generation
	group := before.Subscription.Coordinator
	beyond, ranges := positions{{Partition: 1}}, []call.Range{{Partition: 1, To: 1}}
	p.rejected(group, model.Unimplemented, &call.Barrier{})
	p.rejected(group, model.InvalidArgument, &call.Describe{Target: call.Target{Subscription: "t"}},
		&call.Grant{Target: t, Member: "M"}, &call.KeepCursors{Target: t, Name: "S"},
		&call.MoveCursors{Target: t}, &call.MoveCursors{Target: t, To: span(0, 2)}, &call.MoveCursors{Target: t, To: beyond},
		&call.MoveCursors{Target: t, Snapshot: "saved", Only: []model.Partition{1}},
		&call.Deliver{Target: t, Member: "m", Generation: g, Skips: ranges},
		&call.Deliver{Target: t, Member: "m", Generation: g, Filtered: ranges},
		&call.AckCursors{Target: t, Member: "m", Generation: g},
		&call.AckCursors{Target: t, Member: "m", Generation: g, Offsets: beyond},
		&call.AckCursors{Target: t, Member: "m", Generation: g, Offsets: span(2, 3), Ends: span(2, 3)},
		&call.AckCursors{Target: t, Member: "m", Generation: g, UpTo: span(3, 4), Ends: span(2, 3)},
		&call.NackCursors{Target: t, Member: "m", Generation: g, Offsets: beyond, Deliveries: m.deliveries(beyond)},
		&call.ExtendLeases{Target: t, Member: "m", Generation: g, Offsets: beyond, Deliveries: m.deliveries(beyond)})
	p.rejected(group, model.ReasonFenced, &call.AckCursors{Target: t, Member: "m", Generation: g + 1, Offsets: span(0, 1)})
	after := p.subscription().Partitions[0]
	p.equal("cursor, fence and returned messages", []any{after.Cursor, after.Fence, after.Returned},
		[]any{0, before.Partitions[0].Fence, 0})
}

// invalidRaftMessages sends messages of a much later term, which a replica adopts if it accepts one.
func (p *faultyPeer) invalidRaftMessages(g model.GroupID) {
	from := p.sender(g)
	r := p.target.Host.Shard().Replica(g)
	view, self := r.View(), uint64(from.Host.Shard().Replica(g).Self())
	term := view.Term + 100
	accepts := func(m *pb.Message) bool {
		m.From, m.To, m.Term = &self, new(uint64(view.Replica)), &term
		p.inject(from, itemRaft, func(out *wire.Codec) {
			wire.Uint(out, &g)
			(&replica.Message{Message: m}).Code(out)
		})
		p.wait(5 * time.Millisecond)
		return r.View().Term >= term
	}
	for i, m := range slices.Concat(invalidLogMessages(&view, term), p.invalidSnapshots(&view, term)) {
		p.require(!accepts(m), "group %d accepted invalid message %d (%v)", g, i, m.GetType())
	}
	p.require(accepts(&pb.Message{Type: pb.MsgHeartbeatResp.Enum()}), "group %d ignored a valid message", g)
}

func invalidLogMessages(v *replica.View, term uint64) []*pb.Message {
	entry := func(kind pb.EntryType, index, term uint64) *pb.Message {
		return &pb.Message{Type: pb.MsgApp.Enum(), Index: &v.Last, LogTerm: &v.LastTerm,
			Entries: []*pb.Entry{{Type: &kind, Index: &index, Term: &term, Data: bytes.Repeat([]byte{0xff}, int(kind))}}}
	}
	return []*pb.Message{
		{Type: pb.MsgProp.Enum()}, {Type: pb.MsgTransferLeader.Enum()}, {Type: new(pb.MsgForgetLeader + 1)},
		{Type: pb.MsgHeartbeat.Enum(), Commit: new(v.Last + 100)},
		{Type: pb.MsgHeartbeatResp.Enum(), Context: make([]byte, 7)},
		{Type: pb.MsgHeartbeatResp.Enum(), Context: make([]byte, 8)},
		entry(pb.EntryNormal, v.Last+2, term), entry(pb.EntryNormal, v.Last+1, term+1),
		entry(pb.EntryNormal, v.Last+1, v.LastTerm-1), entry(pb.EntryConfChange, v.Last+1, term),
		entry(pb.EntryConfChangeV2, v.Last+1, term), entry(pb.EntryConfChangeV2+1, v.Last+1, term),
	}
}

func (p *faultyPeer) invalidSnapshots(v *replica.View, term uint64) (all []*pb.Message) {
	type ids = []uint64
	add := func(data []byte, term uint64, members *pb.ConfState) {
		all = append(all, &pb.Message{Type: pb.MsgSnap.Enum(), Snapshot: &pb.Snapshot{Data: data,
			Metadata: &pb.SnapshotMetadata{Index: new(v.Last + 100), Term: &term, ConfState: members}}})
	}
	state, a, b := v.Machine.Snapshot(), uint64(v.Replica), uint64(v.Replica)+1
	valid := &pb.ConfState{Voters: ids{a}}
	add(state, 0, valid)
	add(state, term+1, valid)
	for _, data := range [][]byte{state[:p.rand.IntN(len(state))], slices.Concat(state, []byte{0}),
		slices.Concat([]byte{0}, state[1:]), slices.Concat([]byte{0x7f}, state[1:])} {
		add(data, term, valid)
	}
	for _, members := range []*pb.ConfState{
		{}, {Voters: ids{a, 0}}, {Voters: ids{a}, Learners: ids{a}}, {Voters: ids{a}, VotersOutgoing: ids{0}},
		{Voters: ids{a}, VotersOutgoing: ids{b, b}}, {Voters: ids{a}, VotersOutgoing: ids{b}, Learners: ids{b}},
		{Voters: ids{a}, LearnersNext: ids{b}}, {Voters: ids{a}, VotersOutgoing: ids{a}, LearnersNext: ids{a}},
		{Voters: ids{a}, VotersOutgoing: ids{b}, LearnersNext: ids{b, b}},
	} {
		add(state, term, members)
	}
	return all
}
