package recovery

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/backup"
	"github.com/tapedeck/tapedeck/core/model"
)

// stage is a state in the diagram of doc.go.
type stage uint8

const (
	starting stage = iota // finding the leader, or reading the metadata's backup
	surveying
	readingBackups
	watching
	installing
	proposing // DeclareLost or ChooseSurvivors
	delegated
)

// operation is a request in progress.
type operation struct {
	service *Service
	request call.LeadRecovery
	callers []caller
	stage   stage

	delegation delegation
	watch      backup.WriteWatch // of the groups that the survivors cannot lead
	resumeAt   model.Mono        // the end of watching
	term       uint64            // of the metadata that is being installed
	// accepted is the plan with which the lost directories were refused. It is nil until then.
	accepted *call.RecoveryStatus

	pass
}

// pass is one look at the cluster.
type pass struct {
	manifest  manifest
	metadata  *metadataCopy // nil if this node leads the metadata
	round     uint64        // of the catalog when the survey began
	survey    *survey
	lostDisks []model.DiskID
	refused   []model.NodeID // as in RecoveryStatus
	survivors []candidate    // of the metadata, with this node first
	scan      backupScan
}

func (o *operation) advance() {
	for o.service.operation == o {
		before := o.stage
		if err := o.step(); err != nil {
			o.finish(nil, err)
		}
		if o.stage == before {
			return
		}
	}
}

// step does the work of the current stage, as far as it can without waiting.
func (o *operation) step() *model.Error {
	// An operator who interrupts the command does not expect it to start later.
	if o.accepted == nil && !o.hasCaller() {
		return o.interrupted("the request was abandoned")
	}
	switch o.stage {
	case starting:
		return o.start()
	case surveying:
		if o.survey.advance() {
			return o.judgeSurvey()
		}
	case readingBackups:
		if o.scan.advance() {
			return o.decide()
		}
	case watching:
		if o.service.host.Now() >= o.resumeAt {
			o.stage, o.pass = starting, pass{}
		}
	case installing:
		o.awaitInstallation()
	case delegated:
		return o.repeatDelegation()
	case proposing:
	}
	return nil
}

func (o *operation) take(id uint64, resp call.Response, err *model.Error) {
	switch o.stage {
	case surveying:
		o.survey.take(id, resp, err)
	case delegated:
		o.takeDelegated(id, resp, err)
	default:
	}
}

func (o *operation) start() *model.Error {
	s, h := o.service, o.service.host
	r := h.Replica(model.MetaGroup)
	if r == nil {
		return o.delegateToAnyMember()
	}
	leader, hasLeader := r.Raft().LeaderNode()
	if hasLeader && leader != h.Self() && h.Contact(leader).Disk != 0 && !slices.Contains(o.request.Request.Lost, leader) {
		return o.delegate(leader)
	}
	if r.Raft().Leading() {
		o.startSurvey(h.Catalog().Version())
		return nil
	}
	// A node that has just started has not checked its store yet, and would not know of a backup.
	if h.Uptime() < Silence {
		return nil
	}
	done, storeProblem := o.manifest.try(s, model.MetaGroup)
	if !done {
		return nil
	}
	var err error
	o.metadata, err = newMetadataCopy(r, &o.manifest, storeProblem)
	if err != nil {
		return refused("node %s cannot use its metadata: %v", h.Self(), err)
	}
	o.stage = surveying
	o.survey = s.newSurvey(o.metadata.catalogs[0].Nodes(), 0, true)
	return nil
}

// startSurvey is for the leader of the metadata.
func (o *operation) startSurvey(mapVersion uint64) {
	s, catalog := o.service, o.service.host.Catalog()
	o.stage = surveying
	o.pass = pass{
		round:     StateOf(catalog).Round,
		survey:    s.newSurvey(catalog.Nodes(), mapVersion, false),
		lostDisks: o.lostDisks,
	}
	s.pollNow()
}

func (o *operation) catalogs() []call.Catalog {
	if o.metadata != nil {
		return o.metadata.catalogs
	}
	return []call.Catalog{o.service.host.Catalog()}
}

// judgeSurvey passes the request on if another node has newer metadata, and otherwise chooses the survivors.
func (o *operation) judgeSurvey() *model.Error {
	s, v := o.service, o.survey
	candidates := v.candidates()
	o.survivors = candidates[model.MetaGroup]
	own := slices.IndexFunc(o.survivors, func(c candidate) bool { return c.node == s.host.Self() })
	if own < 0 {
		return v.notReady(s.host.Self())
	}
	// That node may have acted on its longer log, and would delete the replicas that this catalog lacks. It can also
	// know of further members.
	if newest := slices.MaxFunc(o.survivors, compareLogs); o.metadata != nil && newest.node != s.host.Self() {
		return o.delegate(newest.node)
	}
	o.survivors[0], o.survivors[own] = o.survivors[own], o.survivors[0]

	p := planner{
		catalog:       o.catalogs()[0],
		survey:        v,
		candidates:    candidates,
		isLost:        o.isLost,
		usesUnlisted:  o.metadata != nil,
		waitsForStore: s.hasBackup() && s.storeProblem() != nil,
	}
	if err := o.checkSurvey(&p); err != nil {
		return err
	}
	choices, err := p.choose()
	if err != nil {
		return err
	}
	o.stage = readingBackups
	o.scan = backupScan{service: s, choices: choices}
	return nil
}

// decide completes the plan, and then returns it or takes the next step.
func (o *operation) decide() *model.Error {
	// Reading many backups takes long enough for a lost node to return.
	if err := cmp.Or(o.findLostDisks(), o.checkStore()); err != nil {
		return err
	}
	plan, err := o.plan()
	if err != nil {
		return err
	}
	if o.accepted != nil {
		return o.chooseSurvivors(plan)
	}
	h := o.service.host
	pause, hasWritten := o.watch.Look(h.Store(), h.Wall(), plan.BackupTime)
	switch {
	case hasWritten:
		return writesToStore(plan.BackupTime)
	case pause > 0:
		o.stage = watching
		o.resumeAt = h.Now().Add(pause)
		return nil
	case o.request.Request.Confirm && len(plan.Planned) > 0:
		return o.refuseLostDisks(plan)
	}
	// The plan would be out of date at once.
	if i := slices.IndexFunc(o.survey.survivors(), isRecovering); i >= 0 && o.metadata != nil {
		return unavailable("node %s is carrying out tapedeck node recover --yes; wait for it, or restart it to cancel that",
			o.survey.survivors()[i].ID)
	}
	o.succeed(plan)
	return nil
}

func isRecovering(n *surveyed) bool { return n.report.Recovers }

// plan also recovers the copy of the metadata, if there is one.
func (o *operation) plan() (*call.RecoveryStatus, *model.Error) {
	plan := o.service.recorded()
	plan.Refused = o.refused
	plan.Damaged = lostChunks(o.catalogs()[0], o.survey.candidates(), o.scan.choices)
	for _, n := range o.survey.survivors() {
		// While the metadata has a quorum, a lost node rejoins with an empty directory and reports new replicas.
		if !slices.Contains(o.request.Request.Lost, n.ID) {
			plan.Survivors = append(plan.Survivors, n.ID)
		}
	}
	if m := o.metadata; m != nil {
		plan.BackupTime = m.backupTime()
		losses, err := m.recover(o.survivors, o.lostDisks, o.scan.choices)
		if err != nil {
			return nil, refused("cannot recover the metadata: %v", err)
		}
		plan.Planned = losses
		plan.AccessSuspended = call.PolicyOf(m.machine().Catalog()).Suspended
	}
	for _, c := range o.scan.choices {
		plan.Planned = append(plan.Planned, c.loss)
		plan.Damaged = append(plan.Damaged, c.damaged...)
		plan.BackupTime = max(plan.BackupTime, c.backupTime)
	}
	return plan, nil
}

// refuseLostDisks takes the step that cannot be undone. Until all nodes refuse the lost ones, those could return and
// extend a log that the plan has rejected, so the survivors are chosen only after another survey.
func (o *operation) refuseLostDisks(plan *call.RecoveryStatus) *model.Error {
	if err := o.checkShown(plan); err != nil {
		return err
	}
	if o.metadata == nil {
		o.accepted = plan
		o.propose(&call.DeclareLost{Disks: o.lostDisks}, o.startSurvey)
		return nil
	}
	if !o.metadata.isCurrent() {
		return unavailable("the metadata of node %s has just changed; try again", o.service.host.Self())
	}
	term, err := o.metadata.install(o.service, o.survivors)
	if err != nil {
		return err
	}
	o.accepted = plan
	o.stage = installing
	o.term = term
	return nil
}

func (o *operation) awaitInstallation() {
	h := o.service.host
	r := h.Replica(model.MetaGroup)
	if !r.Raft().Leading() || r.Raft().View().LastTerm < o.term {
		return
	}
	if o.request.MetadataOnly {
		o.succeed(o.service.recorded())
		return
	}
	o.startSurvey(h.Catalog().Version())
}

func (o *operation) chooseSurvivors(plan *call.RecoveryStatus) *model.Error {
	if text := growth(o.accepted, plan); text != "" {
		return refused("the loss has grown during the recovery: %s; print the plan again, without --yes", text)
	}
	if len(plan.Planned) == 0 {
		o.succeed(o.service.recorded())
		return nil
	}
	o.propose(&call.ChooseSurvivors{Round: o.round, Losses: plan.Planned}, func(uint64) {
		o.succeed(o.service.recorded())
	})
	return nil
}

// propose runs then with the catalog version of a command, once that is applied here.
func (o *operation) propose(command call.Request, then func(mapVersion uint64)) {
	h := o.service.host
	o.stage = proposing
	h.Propose(command, func(resp call.Response, err *model.Error) {
		done, _ := resp.(*call.Done)
		if err != nil || h.Catalog().Version() < done.MapVersion {
			// The error of the command could claim that the call had no effect.
			o.finish(nil, o.interrupted("the metadata changed"))
			return
		}
		then(done.MapVersion)
	})
}

// interrupted is the error for an operation whose outcome is unknown.
func (o *operation) interrupted(cause string) *model.Error {
	if !o.request.Request.Confirm {
		return unavailable("%s; try again", cause)
	}
	return model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, askAgainAfter,
		"%s; the recovery may have started, so repeat the request", cause)
}

func (o *operation) succeed(status *call.RecoveryStatus) {
	o.finish(&call.RecoveryPlan{Status: *status, Time: o.service.host.Wall()}, nil)
}

func (o *operation) finish(plan *call.RecoveryPlan, err *model.Error) {
	s := o.service
	s.operation = nil
	switch {
	case err != nil && o.accepted != nil && o.stage != proposing:
		err.Message = "the recovery has started, and the lost data directories are refused, but it cannot go on: " +
			err.Message
	case err == nil && !o.request.Request.Confirm:
		s.shown = plan
	case err == nil && !o.request.MetadataOnly:
		s.shown = nil
	}
	for _, c := range o.callers {
		c.reply(plan, err)
	}
}
