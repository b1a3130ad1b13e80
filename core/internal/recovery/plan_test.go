package recovery

import (
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

const testGroup = model.FirstPartitionGroup

// oneGroup is a catalog with one partition. Replica i of it is on node i, whose data directory is i.
type oneGroup struct {
	grouptest.EmptyCatalog
	group model.Group
}

func newCatalog(replicas int) *oneGroup {
	c := &oneGroup{group: model.Group{ID: testGroup, Kind: model.GroupPartition}}
	for i := 1; i <= replicas; i++ {
		c.group.Replicas = append(c.group.Replicas,
			model.Replica{ID: model.ReplicaID(i), Node: nodeOf(i), Disk: model.DiskID(i)})
		c.group.Founders = append(c.group.Founders, model.ReplicaID(i))
	}
	return c
}

func nodeOf(i int) model.NodeID { return model.NodeID([]byte{'n', byte('0' + i)}) }

// Nodes has only n6, which is being drained.
func (*oneGroup) Nodes() []*model.Node { return []*model.Node{{ID: "n6", Disk: 6, Draining: true}} }

func (c *oneGroup) Groups() []*model.Group                      { return []*model.Group{&c.group} }
func (c *oneGroup) Group(id model.GroupID) (*model.Group, bool) { return &c.group, id == testGroup }
func (*oneGroup) TopicByID(model.TopicID) (*model.Topic, bool)  { return &model.Topic{Name: "t"}, true }

// logOf describes a replica whose last entry has a term and an index.
func logOf(replica int, term, index uint64) call.ReplicaCopy {
	return call.ReplicaCopy{ReplicaState: call.ReplicaState{Group: testGroup, Replica: model.ReplicaID(replica),
		Term: term, LastTerm: term, LastIndex: index, Voters: []uint64{1, 2, 3, 4, 5}}}
}

// choose plans for five replicas, of which those from firstLost on are lost.
func choose(firstLost model.DiskID, copies ...call.ReplicaCopy) ([]choice, *model.Error) {
	v := &survey{}
	for _, c := range copies {
		v.nodes = append(v.nodes, &surveyed{Node: model.Node{ID: nodeOf(int(c.Replica))},
			report: &call.NodeInspection{Disk: model.DiskID(c.Replica), Copies: []call.ReplicaCopy{c}}})
	}
	p := planner{catalog: newCatalog(5), survey: v, candidates: v.candidates(),
		isLost: func(disk model.DiskID) bool { return disk >= firstLost }}
	return p.choose()
}

func TestTheBestLogSurvives(t *testing.T) {
	committed, emptied := logOf(2, 3, 10), logOf(1, 4, 20)
	committed.Applied = 9
	emptied.Emptied = true
	for name, copies := range map[string][]call.ReplicaCopy{
		"a later term beats a longer log": {logOf(1, 2, 100), logOf(2, 3, 10)},
		"the longer log of one term":      {logOf(1, 3, 10), logOf(2, 3, 11)},
		"more is known to be committed":   {logOf(1, 3, 10), committed},
		"the other has no files":          {emptied, logOf(2, 3, 10)},
	} {
		choices, err := choose(3, copies...)
		if err != nil || len(choices) != 1 {
			t.Fatalf("%s: got %+v, %v", name, choices, err)
		}
		if loss := choices[0].loss; loss.Survivor != "n2" || loss.Term < max(copies[0].Term, copies[1].Term)+lostTerms {
			t.Errorf("%s: %s survives with term %d", name, loss.Survivor, loss.Term)
		}
	}
}

func TestAGroupWithAQuorumIsLeftAlone(t *testing.T) {
	if choices, err := choose(4, logOf(1, 2, 5), logOf(2, 2, 5), logOf(3, 2, 4)); len(choices) != 0 || err != nil {
		t.Errorf("got %+v, %v", choices, err)
	}
	joint := logOf(1, 2, 6)
	joint.OutgoingVoters = []uint64{1, 4, 5}
	if choices, _ := choose(4, joint, logOf(2, 2, 5), logOf(3, 2, 4)); len(choices) != 1 {
		t.Errorf("without a quorum of the outgoing voters, got %+v", choices)
	}
}

func TestAPlanIsRefused(t *testing.T) {
	if _, err := choose(4, logOf(1, 2, 5), logOf(2, 2, 5)); err == nil || !strings.Contains(err.Message, "node n3") {
		t.Errorf("with a replica that is neither lost nor reported, got %v", err)
	}
	copying := logOf(2, 2, 6)
	copying.Copying = true
	if _, err := choose(3, logOf(1, 2, 5), copying); err == nil || !strings.Contains(err.Message, "unfinished copy") {
		t.Errorf("with an unfinished copy, got %v", err)
	}
}

func TestAGroupWithoutDataStartsEmpty(t *testing.T) {
	choices, err := choose(2, logOf(1, 0, 0))
	if err != nil || len(choices) != 1 || !choices[0].loss.Empty || choices[0].loss.Survivor != "n1" {
		t.Errorf("got %+v, %v", choices, err)
	}
}

func TestALossThatGrows(t *testing.T) {
	accepted := call.Loss{Group: testGroup, Kind: model.GroupPartition, Name: "t/0", Committed: 10, End: 12}
	for want, change := range map[string]func(*call.RecoveryStatus){
		"":                    func(s *call.RecoveryStatus) { s.Planned[0].Committed, s.Planned[0].End = 11, 11 },
		"offsets from 9 on":   func(s *call.RecoveryStatus) { s.Planned[0].Committed = 9 },
		"end at offset 11":    func(s *call.RecoveryStatus) { s.Planned[0].End = 11 },
		"cannot be read":      func(s *call.RecoveryStatus) { s.Planned[0].WithoutStore = true },
		"u/0 is affected too": func(s *call.RecoveryStatus) { s.Planned = append(s.Planned, call.Loss{Name: "u/0"}) },
		"3 to 4 of t/0": func(s *call.RecoveryStatus) {
			s.Damaged = []call.DamagedRange{{Group: testGroup, From: 3, To: 5}}
		},
	} {
		plan := &call.RecoveryStatus{Planned: []call.Loss{accepted}}
		change(plan)
		got := growth(&call.RecoveryStatus{Planned: []call.Loss{accepted}}, plan)
		if !strings.Contains(got, want) || (want == "") != (got == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestABackupDecidesOnAnUncommittedTail(t *testing.T) {
	own := call.ReplicaCopy{Tail: []call.BatchEnd{{Next: 12, AppendTime: 100}, {Next: 15, AppendTime: 200}}}
	own.Committed, own.End = 10, 15
	for name, c := range map[string]struct {
		saved          manifest
		committed, end model.Offset
	}{
		"an older backup":          {manifest{end: 8}, 10, 15},
		"it ends with a batch":     {manifest{end: 12, lastAppend: 100}, 12, 15},
		"it has another's batch":   {manifest{end: 12, lastAppend: 150}, 12, 12},
		"it ends within a batch":   {manifest{end: 13, lastAppend: 200}, 13, 13},
		"it has more than the log": {manifest{end: 20, lastAppend: 300}, 20, 20},
	} {
		var loss call.Loss
		describeOffsets(&loss, &own, &c.saved)
		if loss.Committed != c.committed || loss.End != c.end {
			t.Errorf("%s: %d are committed, and it ends at %d", name, loss.Committed, loss.End)
		}
	}
}

// verifyingHost is node n1. It has a replica of the group, which it has not finished reading.
type verifyingHost struct {
	Host
	heard []model.NodeID
}

func (verifyingHost) Self() model.NodeID        { return "n1" }
func (verifyingHost) Groups() []model.GroupID   { return []model.GroupID{testGroup} }
func (verifyingHost) Verify(model.GroupID) bool { return false }

func (h verifyingHost) Contact(n model.NodeID) call.Contact {
	if n != h.Self() && !slices.Contains(h.heard, n) {
		return call.Contact{}
	}
	return call.Contact{Disk: model.DiskID(n[1] - '0')}
}

func TestOnlyReplicasThatSurviveTogetherAreVerified(t *testing.T) {
	for want, cases := range [][][]model.NodeID{{nil, {"n2", "n3"}, {"n2", "n3", "n6"}}, {{"n2"}, {"n6"}}} {
		for _, heard := range cases {
			if left := New(verifyingHost{heard: heard}).verifySharedGroups(newCatalog(5)); left != want {
				t.Errorf("beside %v, %d replicas are left to verify", heard, left)
			}
		}
	}
}
