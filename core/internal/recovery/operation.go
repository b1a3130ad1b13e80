package recovery

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxWaiting bounds the callers of one operation. A gateway repeats a call that takes long.
const maxWaiting = 16

// operation is a RecoverCluster in progress at the metadata leader.
type operation struct {
	service  *Service
	request  call.RecoverCluster
	waiting  []func(call.Response, *model.Error)
	survey   *survey // nil while a command is in progress
	round    uint64  // of the catalog when the survey began
	declared bool    // the lost data directories are refused
}

// Handle serves RecoverCluster at the metadata leader, and calls reply once.
func (s *Service) Handle(req *call.RecoverCluster, reply func(call.Response, *model.Error)) {
	if err := s.checkRequest(req); err != nil {
		reply(nil, err)
		return
	}
	if len(req.Lost) == 0 {
		reply(s.status(nil), nil)
		return
	}
	if o := s.operation; o != nil {
		isRepeat := o.request.Confirm == req.Confirm && slices.Equal(o.request.Lost, req.Lost)
		if !isRepeat || len(o.waiting) == maxWaiting {
			reply(nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, askAgainAfter,
				"another recovery is being planned; try again"))
			return
		}
		o.waiting = append(o.waiting, reply)
		return
	}
	s.operation = &operation{service: s, request: *req, waiting: []func(call.Response, *model.Error){reply}}
	s.operation.startSurvey(s.host.Catalog().Version())
}

func (s *Service) checkRequest(req *call.RecoverCluster) *model.Error {
	if req.Confirm && len(req.Lost) == 0 {
		return model.Invalid("lost_nodes", "must name at least one node")
	}
	for i, name := range req.Lost {
		if !slices.ContainsFunc(s.host.Catalog().Nodes(), func(n *model.Node) bool { return n.ID == name }) {
			return model.Errorf(model.NotFound, "node %.200q is not part of the cluster", name)
		}
		if slices.Contains(req.Lost[:i], name) {
			return model.Invalid("lost_nodes", "has node %s twice", name)
		}
	}
	return nil
}

func (s *Service) status(planned []call.Loss) *call.RecoveryStatus {
	catalog := s.host.Catalog()
	status := &call.RecoveryStatus{Planned: planned, Recorded: slices.Clone(StateOf(catalog).Losses)}
	for i := range status.Recorded {
		status.Recorded[i].Pending = isPending(catalog, &status.Recorded[i])
	}
	return status
}

func (o *operation) startSurvey(mapVersion uint64) {
	s := o.service
	o.round = StateOf(s.host.Catalog()).Round
	var err *model.Error
	o.survey, err = s.newSurvey(call.InspectReplicas{Lost: o.request.Lost, MapVersion: mapVersion})
	if err != nil {
		o.finish(nil, err)
		return
	}
	s.next = s.host.Now()
}

func (o *operation) advance() {
	s, v := o.service, o.survey
	if v == nil {
		return
	}
	complete, err := v.advance()
	var losses []call.Loss
	if complete && err == nil {
		losses, err = plan(s.host.Catalog(), v)
	}
	switch {
	case err != nil:
		o.finish(nil, err)
	case !complete:
	case !o.request.Confirm || len(losses) == 0:
		o.finish(s.status(losses), nil)
	case !o.declared:
		// Until all nodes refuse the lost ones, those could return and extend a log that the plan has rejected.
		o.declared = true
		o.propose(&call.DeclareLost{Disks: v.lostDisks}, o.startSurvey)
	default:
		o.propose(&call.ChooseSurvivors{Round: o.round, Losses: losses}, func(uint64) { o.finish(s.status(nil), nil) })
	}
}

// propose runs then with the catalog version of a command, once that is applied here.
func (o *operation) propose(command call.Request, then func(mapVersion uint64)) {
	h := o.service.host
	o.survey = nil
	h.Propose(command, func(resp call.Response, err *model.Error) {
		done, _ := resp.(*call.Done)
		if err != nil || h.Catalog().Version() < done.MapVersion {
			// The error of the command could claim that the call had no effect.
			o.finish(nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, pollEvery,
				"the metadata changed during the recovery, which may have started; repeat the request"))
			return
		}
		then(done.MapVersion)
	})
}

func (o *operation) finish(resp call.Response, err *model.Error) {
	o.service.operation = nil
	for _, reply := range o.waiting {
		reply(resp, err)
	}
}
