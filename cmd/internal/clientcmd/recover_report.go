package clientcmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/call"
)

// This file prints the plans and losses of cluster recover.

// showRecovery prints nextSteps, which is empty for a plan, if the recovery has finished.
func showRecovery(p *printer, status *tapedeckv1.RecoverClusterResponse, nextSteps string) error {
	planned := status.GetPlanned()
	losses := slices.Concat(status.GetRecorded(), planned)
	if len(losses) > 0 {
		if err := showLosses(p, losses, status.GetAccessSuspended()); err != nil {
			return err
		}
	}
	switch {
	case len(planned) > 0:
		return showPlanSummary(p, status)
	case slices.ContainsFunc(losses, isPendingLoss):
		return p.value(nil, "follow the recovery with: tapedeck cluster recover")
	case nextSteps != "" && len(losses) > 0:
		return p.value(nil, "the recovery has finished\n%s", nextSteps)
	}
	return p.value(nil, "there is nothing to recover: all groups have a quorum without the lost nodes")
}

// adviseOnLostNodes says what to do with the lost nodes after a recovery. The cluster is nil if its state is unknown.
func adviseOnLostNodes(lost []string, cluster *tapedeckv1.GetClusterResponse) string {
	const wait = "then run: tapedeck cluster wait"
	if len(cluster.GetNodes()) == 0 {
		return "leave the lost nodes alone that already run with new data directories; " +
			"start the others with empty ones, or remove them\n" + wait
	}
	var running, down []string
	for _, n := range cluster.GetNodes() {
		// The lost directories are refused by now, so a node that is heard has another.
		isRunning := n.GetReachable() || n.GetOtherDirectory() || n.GetId() == cluster.GetSelf()
		switch {
		case !slices.Contains(lost, n.GetId()):
		case isRunning:
			running = append(running, n.GetId())
		default:
			down = append(down, n.GetId())
		}
	}
	var lines []string
	if len(running) > 0 {
		lines = append(lines, "already running with new data directories: "+strings.Join(running, ", ")+
			"; leave them running, and do NOT empty them again")
	}
	if len(down) > 0 {
		lines = append(lines, "not running: "+strings.Join(down, ", ")+
			"; start them with empty data directories, or remove them")
	}
	return strings.Join(append(lines, wait), "\n")
}

func showPlanSummary(p *printer, status *tapedeckv1.RecoverClusterResponse) error {
	if survivors := status.GetSurvivors(); len(survivors) > 0 {
		p.facts("survivors", strings.Join(survivors, ", ")+
			"; if any other node of this cluster still has its data, start it and print the plan again")
	}
	groups := cli.Count(len(slices.DeleteFunc(slices.Clone(status.GetPlanned()), isAboutAccess)), "group")
	if refused := status.GetRefusedNodes(); len(refused) > 0 {
		return p.value(nil, "an earlier recovery ALREADY REFUSES the data directories of %s for ever, so only "+
			"tapedeck export can read them\nthis plan changed nothing more; to recover %s, add --yes",
			strings.Join(refused, ", "), groups)
	}
	return p.value(nil, "nothing was changed; to recover %s and refuse the lost data directories for ever, add --yes",
		groups)
}

func isAccessLoss(l *tapedeckv1.Loss) bool { return l.GetGroup() == call.AccessLoss }

func isAboutAccess(l *tapedeckv1.Loss) bool {
	return isAccessLoss(l) || strings.HasPrefix(l.GetGroup(), call.PushLossPrefix)
}

func showLosses(p *printer, losses []*tapedeckv1.Loss, accessSuspended bool) error {
	var rows [][]any
	for _, l := range losses {
		if !isAboutAccess(l) {
			rows = append(rows, lossRow(l))
		}
	}
	if len(rows) > 0 {
		if err := p.table("GROUP SURVIVOR LAST-CHANGE LOST-FROM END RESUMES-AT STATE", rows); err != nil {
			return err
		}
	}
	for _, l := range losses {
		showLossDetails(p, l, accessSuspended)
	}
	return nil
}

func lossRow(l *tapedeckv1.Loss) []any {
	survivor, lastChange := l.GetSurvivor(), "-"
	if l.GetNoReplica() {
		survivor = "none"
	}
	if t := l.GetLastChangeTime(); t != nil {
		lastChange = t.AsTime().Format(time.RFC3339)
	}
	lostFrom, end, resumeAt := "-", "-", "-"
	if offsets := l.GetOffsets(); offsets != nil {
		lostFrom = strconv.FormatUint(offsets.GetFirstOffset(), 10)
		end = strconv.FormatUint(offsets.GetEndOffset(), 10)
	}
	if offset := l.GetOffsets().GetResumeOffset(); offset > 0 {
		resumeAt = strconv.FormatUint(offset, 10)
	}
	state := lossState(l)
	if l.GetWithoutObjectStore() {
		state += ", WITHOUT ITS BACKUP"
	}
	return []any{l.GetGroup(), survivor, lastChange, lostFrom, end, resumeAt, state}
}

func lossState(l *tapedeckv1.Loss) string {
	switch {
	case l.GetPending():
		return "recovering"
	case l.GetStartTime() == nil:
		return "planned"
	}
	return "recovered"
}

// showLossDetails prints what the table has no column for.
func showLossDetails(p *printer, l *tapedeckv1.Loss, accessSuspended bool) {
	isPlanned := l.GetStartTime() == nil
	for _, d := range l.GetDamaged() {
		p.facts("DAMAGED", damageText(l, d))
	}
	if ref, isPush := strings.CutPrefix(l.GetGroup(), call.PushLossPrefix); isPush {
		p.facts("PUSH", ref+" posts nothing after the recovery until you set its URL and secret again, "+
			"because the survivor's may be out of date")
	}
	if !isAccessLoss(l) {
		return
	}
	text := accessWarning(accessSuspended, l.GetLastChangeTime())
	if isPlanned {
		text = "after the recovery, " + text
	}
	p.facts("ACCESS", text)
}

func damageText(l *tapedeckv1.Loss, d *tapedeckv1.DamagedOffsets) string {
	offsets := fmt.Sprintf("offsets %d to %d", d.GetFirstOffset(), d.GetEndOffset()-1)
	if partition := d.GetCompactedPartition(); partition != "" {
		return fmt.Sprintf("%s may lose its compacted messages at %s, however old they are", partition, offsets)
	}
	return fmt.Sprintf("%s also loses %s, which its survivor cannot read", l.GetGroup(), offsets)
}

// accessWarning returns "" unless a recovery has affected tokens, rules or push settings.
func accessWarning(suspended bool, currentAt *timestamppb.Timestamp) string {
	if currentAt == nil && !suspended {
		return ""
	}
	date := "the survivor's last change"
	if currentAt != nil {
		date = currentAt.AsTime().Format(time.RFC3339)
	}
	if suspended {
		return "tokens and rules are SUSPENDED, because they were changed after " + date + " and those changes are " +
			"lost; with the admin token file, review tapedeck token list and tapedeck acl list, revoke again what " +
			"was revoked, and run tapedeck cluster recover --confirm-access"
	}
	return "any change of tokens, rules and push settings between " + date + " and the recovery is UNDONE; " +
		"revoke again what was revoked in that time"
}
