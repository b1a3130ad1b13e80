package pull

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// pipelined returns a rig whose member has pulled the first of its messages with sequence 1.
func pipelined(t *testing.T, messages int) *rig {
	r := newRig(t, messages)
	if q := r.pull(call.Pull{PullSequence: 1, MaxMessages: 1}); !q.result.More {
		t.Fatal("a backlog allows no overlap")
	}
	return r
}

func (r *rig) ahead(sequence uint64) *request {
	return r.start(call.Pull{PullSequence: sequence, MaxMessages: 1, Ahead: true})
}

func TestOverlapIsOfferedOnlyIfALostResponseComesBack(t *testing.T) {
	for name, change := range map[string]func(*rig, *call.Pull){
		"no backlog":  func(_ *rig, p *call.Pull) { p.MaxMessages = 9 },
		"no sequence": func(_ *rig, p *call.Pull) { p.PullSequence = 0 },
		"unpacked":    func(_ *rig, p *call.Pull) { p.Unpacked = true },
		"shared":      func(r *rig, _ *call.Pull) { r.sub.Settings.Mode = model.ModeShared },
		"skipped": func(r *rig, _ *call.Pull) {
			answer[*call.Grant](r, 1, &call.Granted{Ranges: []call.Range{{From: 1}}, Skipped: []call.Range{{To: 1}}}, nil)
		},
	} {
		r, req := newRig(t, 5), call.Pull{PullSequence: 1, MaxMessages: 1}
		change(r, &req)
		if q := r.pull(req); q.result.More || len(q.result.Ranges) == 0 {
			t.Errorf("%s: the response is %+v", name, q.result)
		}
	}
}

func TestOverlappingPullsAreServedInTheOrderOfTheirSequences(t *testing.T) {
	r := pipelined(t, 9)
	fourth, third, second := r.ahead(4), r.ahead(3), r.ahead(2)
	r.run()
	second.expect("0:[1,2)")
	third.expect("0:[2,3)")
	fourth.expect("0:[3,4)")
	for i, grant := range sent[*call.Grant](r) {
		if grant.PullSequence != uint64(i+1) || grant.Follows != (i > 0) {
			t.Errorf("grant %d is %+v", i, grant)
		}
	}
}

func TestPullOutOfTurnIsDeclinedWithoutACall(t *testing.T) {
	r := pipelined(t, 9)
	calls := len(r.calls)
	r.ahead(1).expect("declined")
	r.ahead(3 + maxQueued).expect("declined")
	r.start(call.Pull{PullSequence: 2, Ahead: true, Started: 1}).expect("declined") // another process

	began := r.now
	early := r.ahead(3)
	r.run()
	early.expect("declined")
	if waited := r.now.Sub(began); waited != arrivalWait || len(r.calls) != calls {
		t.Errorf("declined after %v and %d calls", waited, len(r.calls)-calls)
	}
}

func TestQueuedPullWaitsForASlowPredecessor(t *testing.T) {
	r := pipelined(t, 9)
	second, third := r.ahead(2), r.ahead(3)
	r.calls[len(r.calls)-1].at = r.now.Add(5 * arrivalWait)
	r.run()
	second.expect("0:[1,2)")
	third.expect("0:[2,3)")
}

func TestQueuedPullsConfirmNoFailedResponse(t *testing.T) {
	r := pipelined(t, 9)
	answer[*call.Deliver](r, 1, nil, model.Errorf(model.Unavailable, "no quorum"))
	second, third := r.ahead(2), r.ahead(3)
	r.run()
	second.expect("no quorum")
	third.expect("declined")
}

func TestOverlappingPullIsDeclinedIfItsGrantFails(t *testing.T) {
	r := pipelined(t, 9)
	answer[*call.Grant](r, 1, nil, model.Errorf(model.FailedPrecondition, "the session has ended"))
	second := r.ahead(2)
	r.run()
	second.expect("declined")
}

func TestPipelinesAreLimitedAndForgotten(t *testing.T) {
	var ps pipelines
	for i := range maxPipelines {
		ps.get(pipelineKey{started: model.Wall(i)}, 0)
	}
	another := pipelineKey{member: "another"}
	if ps.get(another, 0) != nil {
		t.Error("there is a pipeline beyond the limit")
	}
	if ps.get(another, model.Mono(pipelineLifetime)) == nil || len(ps.byMember) != 1 {
		t.Errorf("%d pipelines remain after their lifetime", len(ps.byMember))
	}
}
