package state

import (
	"bytes"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

var samples = []Command{
	&InitCommand{ID: 1, Ref: ref, Topic: 2, Mode: 0, Born: 9, Cursors: []model.Offset{0, 7}},
	&GrowCommand{ID: 1, Partitions: 3},
	&DropCommand{ID: 1, Version: 12},
	&MembersCommand{ID: 1, Leaves: []Leaving{{"a", 1}}, Joins: []Joining{{"b", true}}, Limit: 10,
		Lapses: []Lapse{{0, 2, 7, 0, 10}}},
	&AssignCommand{ID: 1, Generation: 4, Changes: []Change{{0, "a"}, {1, "b"}}},
	&AckCommand{Limit: 5, Partial: true, Acks: []Ack{{1, "a", 4, []AckItem{{0, 3, Intervals{{5, 7}}, false}}}}},
	&AckCommand{Limit: 5, Acks: []Ack{{1, "a", 4,
		[]AckItem{{0, 3, nil, false}, {1, 9, nil, true}, {1, 2, Intervals{{4, 6}, {9, 10}}, false}}}}},
	&SeekCommand{ID: 1, To: []Place{{0, 5}}},
	&SkipCommand{ID: 1, To: []Place{{1, 5}}},
	&LapseCommand{ID: 1, Lapses: []Lapse{{0, 3, 7, 2, 10}, {1, 1, 9, 0, 10}}},
	&LapseCommand{ID: 1, Lapses: []Lapse{{2, 1, 7, 0, 10}}, Nack: NackNumber{2, 9}, Marks: []Mark{{2, 1}, {0, 3}}},
	&LetterCommand{ID: 1, Source: 1, Fence: 1, Producer: 7, Epoch: 2,
		Move: Move{9, 3, 12, 1, 0, []byte("batch"), false, nil}},
	&PassCommand{Skip: SkipCommand{ID: 1, To: []Place{{1, 5}}}, Passes: []Pass{{0, 3, Interval{4, 9}}}, Limit: 7},
	&KeepCommand{ID: 1, Name: "a", Created: 7, Limit: 9},
	&ForgetCommand{ID: 1, Name: "a"},
	&UseCommand{ID: 1, Changed: 7},
	&ExpireCommand{ID: 1, Changed: 7, Unused: time.Hour},
	&RestoreCommand{ID: 1, Name: "a", Only: []model.Partition{0, 3}},
	&LetteredCommand{ID: 1, Source: 1, Topic: 3, Target: 1, Sequence: 0, Lost: true},
	&LetterCommand{ID: 1, Source: 2, Fence: 1, Producer: 8, Epoch: 2,
		Move: Move{9, 3, 12, 1, 0, []byte("batch"), false, nil}},
	&NackCommand{&LapseCommand{ID: 1, Lapses: []Lapse{{0, 3, 7, 0, 10}}}, time.Second, time.Minute},
	&NackCommand{&ReturnCommand{ID: 1, Items: []Returned{{0, 1, 7, 2}}, Count: true, Limit: 10}, time.Second, time.Hour},
	&ReasonCommand{&LapseCommand{ID: 1, Lapses: []Lapse{{2, 1, 8, 0, 10}}},
		Reason{Cause: CauseRejected, Text: "no such user", Attempts: 5}},
	&BreakerCommand{ID: 1, Action: BreakerEnable},
	&ReasonCommand{&LapseCommand{ID: 1, Lapses: []Lapse{{2, 1, 11, 0, 10}}},
		Reason{Cause: CauseNacked, Attempts: 5, Timed: true, Deferred: true}},
	&BreakerCommand{ID: 1, Action: BreakerClose, Leased: []Place{{0, 9}}},
	&PauseCommand{ID: 1, Duration: time.Hour, By: "ops"},
	&SkipMessageCommand{ID: 1, At: Place{0, 12}, Cause: CauseSkipped, By: "ops"},
	&SkipMessageCommand{ID: 1, At: Place{0, 13}, Cause: CauseSkipped, End: 20, Messages: Intervals{{14, 16}, {18, 19}},
		LastErrors: []HandlerError{{15, "no such user"}}},
	&LeaseCommand{Scanning: true, Pulls: []LeasePull{{ID: 1, Scans: []LeaseSpan{{0, 1, 7, 9, []uint32{4, 5}}}}}},
	&ExtendCommand{ID: 1, Items: []Returned{{0, 1, 7, 2}}, By: time.Minute},
	&SkipMessageCommand{ID: 1, At: Place{0, 21}, Cause: CauseSkipped, Discard: true, IsCounted: true},
	&LossCommand{Start: Place{0, 15}, Readers: []LossReader{{1, true}, {9, false}}},
	&InitCommand{ID: 2, Ref: ref + "2", Topic: 2, Born: 13, Cursors: []model.Offset{0, 0}},
	&InitCommand{ID: 3, Ref: ref + "3", Topic: 2, Born: 14, Cursors: []model.Offset{0, 0}}, // open to a fuzzed import
	&ImportCommand{call.SavedCursors{ID: 2, Cursors: []model.Offset{1, 2}, Acked: []call.Range{{From: 4, To: 6}},
		Snapshots: []call.SavedSnapshot{{Name: "a", Cursors: []model.Offset{1, 1}}}}},
}

func TestEntriesRoundTrip(t *testing.T) {
	for _, c := range samples {
		data := wire.Encode(&Entry{Header{3, 4, 5, true}, c})
		e, err := DecodeEntry(data)
		if err != nil {
			t.Fatalf("%T: %v", c, err)
		}
		if again := wire.Encode(e); !bytes.Equal(data, again) || e.Origin != 3 || e.Sequence != 4 {
			t.Fatalf("%T: %x became %x", c, data, again)
		}
	}
}

func FuzzDecodeEntry(f *testing.F) {
	for _, c := range samples {
		f.Add(wire.Encode(&Entry{Header{3, 4, 5, true}, c}))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		e, err := DecodeEntry(data)
		if err != nil {
			return
		}
		again, err := DecodeEntry(wire.Encode(e))
		if err != nil || !bytes.Equal(wire.Encode(again), wire.Encode(e)) {
			t.Fatalf("%x: %v", data, err)
		}
		// What decodes applies, and leaves a state that holds.
		s := applied(samples...)
		s.Apply(&Entry{Command: e.Command})
		if _, _, err := DecodeSnapshot(s.Encode(Groups{})); err != nil {
			t.Fatalf("%T: %v", e.Command, err)
		}
	})
}

func FuzzRestore(f *testing.F) {
	s := New()
	for _, c := range samples {
		c.apply(s)
		f.Add(s.Encode(Groups{}))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s, groups, err := DecodeSnapshot(data)
		if err != nil {
			return
		}
		before := s.Encode(Groups{Snapshot: groups})
		s, groups, err = DecodeSnapshot(before)
		if err != nil || !bytes.Equal(s.Encode(Groups{Snapshot: groups}), before) {
			t.Fatalf("%x: %v", data, err)
		}
	})
}

func TestRestoreRefusesBrokenState(t *testing.T) {
	good := func() *Subscription {
		return &Subscription{id: 1, ref: ref, generation: 3, joins: 1, members: []Member{{id: "a", joined: 1}},
			partitions: []Partition{{cursor: 1, owner: "a", fence: 2}}}
	}
	for name, spoil := range map[string]func(s *Subscription){
		"generation 0":              func(s *Subscription) { s.generation = 0 },
		"fence 0":                   func(s *Subscription) { s.partitions[0].fence = 0 },
		"nack of a session to come": func(s *Subscription) { s.partitions[0].nack = NackNumber{2, 1} },
		"nack of nobody":            func(s *Subscription) { s.partitions[0].nack = NackNumber{0, 1} },
		"fence ahead":               func(s *Subscription) { s.partitions[0].fence = 4 },
		"owner no member":           func(s *Subscription) { s.partitions[0].owner = "b" },
		"member unordered": func(s *Subscription) {
			s.members = append(s.members, Member{id: "a", static: true, joined: 1})
		},
		"out with nobody": func(s *Subscription) {
			s.partitions[0].leases.Track(2, 0)
			s.partitions[0].frontier = 3
		},
		"out with a session that ended": func(s *Subscription) {
			s.deliveries, s.partitions[0].frontier = 1, 3
			s.partitions[0].leases.Take(lease.Ranges{{From: 2, To: 3}}, &lease.Grant{Session: 2, Delivery: 1})
		},
		"out and acked": func(s *Subscription) {
			s.deliveries, s.partitions[0].frontier = 1, 3
			s.partitions[0].leases.Take(lease.Ranges{{From: 0, To: 1}}, &lease.Grant{Session: 1, Delivery: 1})
		},
		"out beyond the frontier": func(s *Subscription) {
			s.deliveries = 1
			s.partitions[0].leases.Take(lease.Ranges{{From: 2, To: 3}}, &lease.Grant{Session: 1, Delivery: 1})
		},
		"key out before an earlier message of it": func(s *Subscription) {
			s.deliveries, s.keyed = 1, true
			s.partitions[0].leases.Track(2, 0)
			s.partitions[0].leases.Take(lease.Ranges{{From: 3, To: 4}}, &lease.Grant{Session: 1, Delivery: 1})
			s.partitions[0].frontier = 4
		},
		"no key below the frontier": func(s *Subscription) {
			s.keyed = true
			s.partitions[0].frontier = 3
		},
		"member number": func(s *Subscription) { s.members[0].joined = 2 },
		"id 0":          func(s *Subscription) { s.id = 0 },
	} {
		s := good()
		if _, _, err := DecodeSnapshot(wire.Encode(&snapshot{subscriptions: []*Subscription{s}})); err != nil {
			t.Fatalf("a good state: %v", err)
		}
		spoil(s)
		if _, _, err := DecodeSnapshot(wire.Encode(&snapshot{subscriptions: []*Subscription{s}})); err == nil {
			t.Errorf("%s: restored", name)
		}
	}
}
