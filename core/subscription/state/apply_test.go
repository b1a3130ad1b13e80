package state

import (
	"bytes"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

const ref = "orders/billing"

func applied(commands ...Command) *State {
	s := New()
	for _, c := range commands {
		s.Apply(&Entry{Command: c})
	}
	return s
}

func passing(id model.SubscriptionID, p model.Partition, fence model.Generation, from, to model.Offset,
	limit uint32) *PassCommand {
	return &PassCommand{Skip: SkipCommand{ID: id}, Passes: []Pass{{p, fence, Interval{from, to}}}, Limit: limit}
}

// Commands that no longer fit the state change nothing.
func TestCommandsOutOfDate(t *testing.T) {
	base := []Command{
		&InitCommand{ID: 1, Ref: ref, Topic: 1, Born: 9, Cursors: []model.Offset{5, 5}},
		&MembersCommand{ID: 1, Joins: []Joining{{"a", false}, {"b", false}}, Limit: 2},
		&AssignCommand{ID: 1, Generation: 1, Changes: []Change{{0, "a"}, {1, "b"}}},
	}
	for name, c := range map[string]Command{
		"init of one that is there":     &InitCommand{ID: 1, Ref: "x/y", Born: 1, Cursors: []model.Offset{0}},
		"grow to less":                  &GrowCommand{ID: 1, Partitions: 1},
		"drop by an older catalog":      &DropCommand{ID: 1, Version: 8},
		"end of an earlier session":     &MembersCommand{ID: 1, Leaves: []Leaving{{"a", 7}}},
		"join beyond the limit":         &MembersCommand{ID: 1, Joins: []Joining{{"c", false}}, Limit: 2},
		"assignment of an earlier time": &AssignCommand{ID: 1, Generation: 1, Changes: []Change{{0, "b"}}},
		"assignment to nobody known":    &AssignCommand{ID: 1, Generation: 2, Changes: []Change{{0, "c"}}},
		"assignment as it is":           &AssignCommand{ID: 1, Generation: 2, Changes: []Change{{0, "a"}}},
		"assignment of no partition":    &AssignCommand{ID: 1, Generation: 2, Changes: []Change{{2, "a"}}},
		"seek of no partition":          &SeekCommand{ID: 1, To: []Place{{0, 1}, {2, 0}}},
		"skip downwards":                &SkipCommand{ID: 1, To: []Place{{0, 4}, {2, 9}}},
		"pass under another fence":      passing(1, 0, 1, 5, 9, 9),
		"pass of what is acked":         passing(1, 0, 2, 2, 5, 9),
		"pass beyond the limit":         passing(1, 0, 2, 7, 9, 0),
		"pass of no partition":          passing(1, 2, 2, 7, 9, 9),
		"pass elsewhere":                passing(2, 0, 2, 7, 9, 9),
		"void ack":                      &AckCommand{Acks: []Ack{{1, "a", 2, []AckItem{{0, 9, nil, true}}}}},
		"ack by another":                &AckCommand{Acks: []Ack{{1, "b", 2, []AckItem{{0, 9, nil, false}}}}},
		"ack downwards":                 &AckCommand{Acks: []Ack{{1, "a", 2, []AckItem{{0, 4, nil, false}}}}},
		"ack of nothing ahead": &AckCommand{Limit: 9,
			Acks: []Ack{{1, "a", 2, []AckItem{{0, 0, Intervals{{3, 3}, {7, 6}}, false}}}}},
		"ack ahead beyond the limit": &AckCommand{Acks: []Ack{{1, "a", 2, []AckItem{{0, 0, Intervals{{7, 8}}, false}}}}},
		"ack of a later generation":  &AckCommand{Acks: []Ack{{1, "a", 3, []AckItem{{0, 9, nil, false}}}}},
		"ack of no partition":        &AckCommand{Acks: []Ack{{1, "a", 2, []AckItem{{2, 9, nil, false}}}}},
		"something elsewhere":        &SeekCommand{ID: 2, To: []Place{{0, 1}}},
		"members elsewhere":          &MembersCommand{ID: 2, Joins: []Joining{{"a", false}}, Limit: 2},
		"ack elsewhere":              &AckCommand{Acks: []Ack{{2, "a", 2, []AckItem{{0, 9, nil, false}}}}},
	} {
		s := applied(base...)
		before := s.Encode(Groups{})
		c.apply(s)
		if !bytes.Equal(s.Encode(Groups{}), before) {
			t.Errorf("%s changed the state", name)
		}
	}
}

func TestOneEntryOneOwner(t *testing.T) {
	s := applied(
		&InitCommand{ID: 1, Cursors: []model.Offset{0}},
		&MembersCommand{ID: 1, Joins: []Joining{{"a", false}, {"b", false}}, Limit: 2},
		&AssignCommand{ID: 1, Generation: 1, Changes: []Change{{0, "a"}, {0, "b"}}})
	if p := s.subscriptions[1].partitions[0]; p.owner != "a" || p.fence != 2 {
		t.Fatalf("%+v", p)
	}
}
