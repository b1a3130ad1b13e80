package recovery

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
)

// Feature gates recoveries on the cluster version.
var Feature = compat.Feature{Name: "recovering a lost quorum", Since: compat.V5}

var errHasQuorum = errors.New("it has a quorum without the lost nodes")

// metadataTakeover is the work of a node that was told to recover the metadata.
type metadataTakeover struct {
	service  *Service
	lost     []model.NodeID
	manifest manifest
	survey   *survey // nil: none is running
	term     uint64  // of the snapshot that is being installed; 0: none is
}

// TakeOverMetadata makes this node the metadata's only voter, once it has found the lost nodes silent and no other
// with a longer log. It logs the outcome.
func (s *Service) TakeOverMetadata(lost []model.NodeID) {
	s.host.Warn(fmt.Sprintf("recovering the metadata without nodes %v, unless one of them responds within %v",
		lost, Silence))
	s.metadata = &metadataTakeover{service: s, lost: lost}
	s.pollSoon()
}

func (t *metadataTakeover) advance() {
	s := t.service
	r := s.host.Replica(model.MetaGroup)
	if t.term != 0 && !r.Busy() {
		s.metadata = nil
		s.host.Warn("the metadata continues from this node alone, and may have lost changes; " +
			"now run tapedeck cluster recover")
		return
	}
	if t.term != 0 {
		return
	}
	if err := t.try(r); err != nil {
		s.metadata = nil
		s.host.Warn(fmt.Sprintf("not recovering the metadata: %v", err))
	}
}

// try returns an error to give up. r may be nil.
func (t *metadataTakeover) try(r Replica) error {
	s := t.service
	if r == nil || r.Raft().View().Last == 0 {
		return errors.New("this node has no copy of it")
	}
	if _, hasLeader := r.Raft().LeaderNode(); hasLeader {
		return errors.New("it has a leader")
	}
	if s.host.Uptime() < Silence || r.Busy() || !t.manifest.load(s, model.MetaGroup, "the metadata") {
		return nil
	}
	if err := Feature.Check(s.host.Catalog()); err != nil {
		return err
	}
	if t.survey == nil {
		v, err := s.newSurvey(call.InspectReplicas{Lost: t.lost, Metadata: true})
		if err != nil {
			return errors.New(err.Message)
		}
		t.survey = v
	}
	complete, err := t.survey.advance()
	switch {
	case complete && err != nil:
		return errors.New(err.Message)
	case complete:
		return t.install(r)
	case err != nil:
		t.survey = nil
		s.warnOfWait("the recovery of the metadata waits: " + err.Message)
	}
	return nil
}

func (t *metadataTakeover) install(r Replica) error {
	h := t.service.host
	found := t.survey.candidates()[model.MetaGroup]
	own := candidate{ReplicaState: new(describe(r)), node: h.Self(), disk: h.Disk()}
	others := slices.DeleteFunc(found, func(c candidate) bool { return c.node == h.Self() })
	all := append([]candidate{own}, others...)
	if err := t.checkOthers(all); err != nil {
		return err
	}
	next, err := replay(r)
	if err != nil {
		return err
	}
	recovery := meta.Recovery{Manifest: t.manifest.data, Version: next.index(t.manifest.index), Lost: t.lost,
		LostDisks: t.survey.lostDisks}
	if next.WallTrusted() {
		recovery.Now = next.Wall()
	}
	var learners []model.ReplicaID
	for _, c := range all {
		recovery.Replicas = append(recovery.Replicas, model.Replica{ID: c.Replica, Node: c.node, Disk: c.disk})
		if c.node != h.Self() {
			learners = append(learners, c.Replica)
		}
	}
	if err := meta.Recover(next.machine.(*meta.Machine), recovery); err != nil {
		return err
	}
	t.term = nextTerm(all)
	next.install(t.manifest.index, t.term, learners)
	return nil
}

// checkOthers fails unless the first replica is the one to continue from.
func (t *metadataTakeover) checkOthers(all []candidate) error {
	if hasQuorum(all) {
		return errHasQuorum
	}
	// Another node may have acted on a longer log, and would delete the replicas that this catalog lacks.
	if longest := slices.MaxFunc(all, compareLogs); longest.node != all[0].node {
		return fmt.Errorf("node %s has a newer copy; run tapedeck node recover there", longest.node)
	}
	for _, n := range t.survey.nodes {
		if n.id != all[0].node && n.report.Recovers {
			return fmt.Errorf("node %s was told to recover it too; run tapedeck node recover on one node only", n.id)
		}
	}
	return nil
}
