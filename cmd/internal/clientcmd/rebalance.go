package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

type clusterRebalanceCmd struct {
	Flags
	waitFlags
	DryRun bool   `help:"List the running and planned moves, and change nothing." xor:"action"`
	Pause  bool   `help:"Start no more moves, including repairs and drains." xor:"action" env:"-"`
	Resume bool   `help:"End a pause." xor:"action" env:"-"`
	Unpin  string `help:"Balance this topic's manually moved partitions again." placeholder:"TOPIC" xor:"action" env:"-"`
}

// run applies the flags and prints the plan. Without flags it first waits for the moves.
func (c *clusterRebalanceCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	update := &tapedeckv1.UpdateRebalanceRequest{UnpinTopic: c.Unpin}
	if c.Pause || c.Resume {
		update.Paused = &c.Pause
	}
	if !c.DryRun {
		update.RefillNow = update.Paused == nil && c.Unpin == ""
		if _, err := cl.UpdateRebalance(ctx, update); err != nil {
			noteMissingNodes(p.std, lookAtCluster(ctx, cl))
			return err
		}
	}
	plan, err := cl.GetRebalance(ctx)
	if err != nil {
		noteMissingNodes(p.std, lookAtCluster(ctx, cl))
		return err
	}
	waits := update.GetRefillNow() && !c.NoWait
	if waits {
		plan, err = c.wait(ctx, p.std, cl, plan)
	}
	cluster := lookAtCluster(ctx, cl)
	// The plan has no move for a group whose nodes are all up, although too few of them have its data.
	isBeyondRepair := needsRecovery(cluster)
	if waits && isBeyondRepair && err == nil {
		err = errors.New("groups without a quorum cannot be repaired by moving replicas")
	}
	err = errors.Join(p.proto(plan, func() error { return showPlan(p, plan, isBeyondRepair) }), err)
	noteMissingNodes(p.std, cluster)
	return err
}

// lookAtCluster is for optional advice. It returns nil unless a node responds at once.
func lookAtCluster(ctx context.Context, cl *client.Client) *tapedeckv1.GetClusterResponse {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, _ := cl.GetCluster(ctx)
	return s
}

// noteMissingNodes explains lost quorums. If there are none, it names the cut links, and the nodes that are down,
// which the plan omits once their replicas are replaced.
func noteMissingNodes(std *cli.Stdio, s *tapedeckv1.GetClusterResponse) {
	if lost := findAlarm(s, tapedeckv1.AlarmKind_ALARM_KIND_NO_QUORUM); lost != nil {
		printAlarm(std.Err, lost)
		return
	}
	printAlarm(std.Err, findAlarm(s, tapedeckv1.AlarmKind_ALARM_KIND_CUT_LINK))
	printAlarm(std.Err, findAlarm(s, tapedeckv1.AlarmKind_ALARM_KIND_NODE_UNREACHABLE))
}

// wait returns the last plan, and an error unless it is empty.
func (c *clusterRebalanceCmd) wait(ctx context.Context, std *cli.Stdio, cl *client.Client,
	plan *tapedeckv1.GetRebalanceResponse) (*tapedeckv1.GetRebalanceResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Within)
	defer cancel()
	var shown atomic.Pointer[tapedeckv1.GetRebalanceResponse]
	shown.Store(plan)
	defer cli.ShowProgress(std.Err, func() string { return planSummary(shown.Load()) })()
	// A plan relies on the nodes' reports, which lag behind the last move, so it is confirmed once.
	for idle := 0; idle < 2; {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return plan, fmt.Errorf("%w; rebalancing continues in the background", cli.ErrInterrupted)
			}
			return plan, fmt.Errorf("stopped waiting after %s (--within); rebalancing continues in the background", c.Within)
		}
		next, err := cl.GetRebalance(ctx)
		if endsWait(err) {
			return plan, err
		} else if err != nil {
			continue
		}
		plan = next
		shown.Store(plan)
		if idle++; plan.GetRunning()+plan.GetQueued() > 0 {
			idle = 0
		}
	}
	if plan.GetBlocked() > 0 {
		return plan, errors.New(firstBlocker(plan, ""))
	}
	return plan, nil
}

func planSummary(plan *tapedeckv1.GetRebalanceResponse) string {
	if len(plan.GetMoves()) == 0 {
		return "no moves are needed"
	}
	var left uint64
	for _, m := range plan.GetMoves() {
		left += m.GetBytes() - m.GetCopiedBytes()
	}
	text := fmt.Sprintf("moves: %d running, %d queued, %d blocked; %s to copy",
		plan.GetRunning(), plan.GetQueued(), plan.GetBlocked(), cli.Size(left))
	if listed := len(plan.GetMoves()); listed < int(plan.GetRunning()+plan.GetQueued()+plan.GetBlocked()) {
		text += fmt.Sprintf(" for the first %d", listed)
	}
	return text
}

func showPlan(p *printer, plan *tapedeckv1.GetRebalanceResponse, needsRecovery bool) error {
	var rows [][]any
	for _, m := range plan.GetMoves() {
		state, bytes := strings.ToLower(strings.TrimPrefix(m.GetState().String(), "MOVE_STATE_")), cli.Size(m.GetBytes())
		if m.GetBlocker() != "" {
			state += ": " + m.GetBlocker()
		}
		if m.GetCopiedBytes() > 0 {
			bytes = cli.Size(m.GetCopiedBytes()) + " of " + bytes
		}
		rows = append(rows, []any{m.GetGroup(), cmp.Or(m.GetFromNode(), "-"), cmp.Or(m.GetToNode(), "-"),
			m.GetReason(), bytes, state})
	}
	if len(rows) > 0 {
		if err := p.table("GROUP FROM TO REASON SIZE STATE", rows); err != nil {
			return err
		}
	}
	if err := showDisks(p, plan.GetDisks()); err != nil {
		return err
	}
	text := planSummary(plan)
	if needsRecovery && len(plan.GetMoves()) == 0 {
		text = "no move can repair the groups that have no quorum"
	}
	if n := plan.GetPinnedPartitions(); n > 0 {
		text += fmt.Sprintf("\n%s pinned by manual moves; release with --unpin TOPIC", cli.Count(n, "partition"))
	}
	if plan.GetPaused() {
		text += "\nrebalancing is paused; resume it with: tapedeck cluster rebalance --resume"
	}
	return p.value(nil, "%s", text)
}

// showDisks prints the used shares that balancing evens out.
func showDisks(p *printer, disks []*tapedeckv1.DiskShare) error {
	if len(disks) == 0 {
		return nil
	}
	var rows [][]any
	for _, d := range disks {
		capacity := d.GetCapacityBytes()
		rows = append(rows, []any{d.GetNode(), cli.Size(capacity),
			shareText(d.GetUsedBytes(), capacity), shareText(d.GetPlannedBytes(), capacity)})
	}
	return p.table("NODE CAPACITY USED PLANNED", rows)
}

func shareText(bytes, capacity uint64) string {
	if capacity == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%.0f%%)", cli.Size(bytes), 100*float64(bytes)/float64(capacity))
}

// diskShares returns the shares by node. It returns none without a quorum.
func diskShares(ctx context.Context, cl *client.Client) map[string]*tapedeckv1.DiskShare {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	plan, _ := cl.GetRebalance(ctx)
	shares := map[string]*tapedeckv1.DiskShare{}
	for _, d := range plan.GetDisks() {
		shares[d.GetNode()] = d
	}
	return shares
}

// firstBlocker describes the first blocked move, or returns "". A node limits it to the moves from that node.
func firstBlocker(plan *tapedeckv1.GetRebalanceResponse, node string) string {
	for _, m := range plan.GetMoves() {
		if m.GetState() == tapedeckv1.MoveState_MOVE_STATE_BLOCKED && (node == "" || m.GetFromNode() == node) {
			return fmt.Sprintf("moving %s is blocked: %s", m.GetGroup(), m.GetBlocker())
		}
	}
	return ""
}

// blockerNotes returns a function for a polling loop. It prints each new reason why a move from the node is blocked.
func blockerNotes(ctx context.Context, std *cli.Stdio, cl *client.Client, node string) func() {
	checked, last := time.Now(), ""
	return func() {
		if time.Since(checked) < 2*time.Second {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		plan, _ := cl.GetRebalance(ctx) // the next poll asks again
		if why := firstBlocker(plan, node); why != "" && why != last {
			last = why
			std.Notef("%s", why)
		}
		checked = time.Now()
	}
}

// rackSurvival is empty for a cluster without racks.
func rackSurvival(d *tapedeckv1.Durability) string {
	switch {
	case d.GetSurvivesRackLoss():
		return "survives the loss of any one rack"
	case d.GetRackRisk() != "":
		return "does NOT survive the loss of a rack: " + d.GetRackRisk()
	}
	return ""
}
