//go:build integration

package kafkaclients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// disaster is a cluster under load whose nodes n2 and n3 are lost, as in the manual.
type disaster struct {
	*recoveryLoad
	stopProducers   func()
	lost, survivors []*harness.Node
	losses          []*tapedeckv1.Loss
}

func prepareDisaster(t *testing.T, nodes int, flags ...string) *disaster {
	stage := harness.New("../../bin/tapedeck", t.TempDir(), rand.Uint64())
	t.Cleanup(stage.Close)
	c := &cluster{Cluster: must(stage.NewCluster(nodes, flags...)), t: t, brokers: must(ports.Reserve(nodes))}
	for i, n := range c.Nodes {
		n.Flags = []string{"--kafka-listen", c.brokers[i]}
	}
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			if t.Failed() && n.Process() != nil {
				t.Logf("%s:\n%s", n.ID, n.Process().LastWords())
			}
		}
	})
	check(t, c.Start(c.context()))
	check(t, c.CLI().RunAll(c.context(), fmt.Sprint("topic create t --replicas 3 --partitions ", recoveryPartitions),
		"subscription create t/ordered", "subscription create t/shared --mode shared --ack-deadline 5s", "cluster wait"))
	d := &disaster{lost: c.Nodes[1:3], survivors: slices.Concat(c.Nodes[:1], c.Nodes[3:])}
	d.recoveryLoad, d.stopProducers = startRecoveryLoad(c)
	d.awaitAcks(recoveryPartitions)
	return d
}

var manualCommand = regexp.MustCompile(`(?m)^ *tapedeck (cluster recover[^#\n]*)`)

// manualSteps returns the commands of the manual's page that have a prefix.
func (d *disaster) manualSteps(prefix string) (commands []string) {
	page := string(must(os.ReadFile("../../docs/operations/recovery.md")))
	for _, match := range manualCommand.FindAllStringSubmatch(page, -1) {
		if strings.HasPrefix(match[1], prefix) {
			commands = append(commands, match[1])
		}
	}
	if len(commands) == 0 {
		d.t.Fatalf("the manual has no command %q", prefix)
	}
	return commands
}

func (d *disaster) cli() harness.CLI { return harness.NewCLI(d.Bin, d.survivors...) }

// recoverMetadata runs `tapedeck node recover`, which needs n1 to be stopped.
func (d *disaster) recoverMetadata() {
	check(d.t, harness.NewCLI(d.Bin).RunAll(d.context(), "node recover --lost n2,n3 --yes --data "+d.survivors[0].Data))
	check(d.t, d.survivors[0].Start(d.context()))
}

func (d *disaster) recoverGroups() {
	// The command refuses until the lost nodes have been silent for some seconds.
	check(d.t, d.Await(d.context(), time.Minute, func(ctx context.Context) error {
		return d.cli().ExpectOutput(ctx, d.manualSteps("cluster recover --lost")[0], "planned")
	}))
	for _, command := range d.manualSteps("cluster recover --lost")[1:] {
		d.t.Logf("%s\n%s", command, must(d.cli().Run(d.context(), command, "")))
	}
	d.losses = must(d.native.ListLosses(d.context()))
	d.awaitAcks(recoveryPartitions)
}

// returnLostNodes starts both at once on their old directories, where they have a quorum of the old members.
func (d *disaster) returnLostNodes() {
	for _, n := range d.lost {
		check(d.t, n.Launch())
	}
	d.awaitLostNodesExit()
}

func (d *disaster) awaitLostNodesExit() {
	for _, n := range d.lost {
		p := n.Down()
		select {
		case <-p.Ended:
			contains(d.t, string(p.Said()), "a recovery has declared its data directory lost")
		case <-d.context().Done():
			p.Kill()
			d.t.Fatalf("%s keeps running", n.ID)
		}
	}
}

func (d *disaster) replaceLostNodes() {
	for _, n := range d.lost {
		check(d.t, errors.Join(n.Wipe(), n.Launch()))
	}
	check(d.t, d.Await(d.context(), 2*time.Minute, func(ctx context.Context) error {
		described, err := d.Describe(ctx)
		for _, g := range described.GetGroups() {
			if len(g.GetReplicas()) < 3 || g.GetChanging() {
				return fmt.Errorf("group %d has the replicas %v", g.GetId(), g.GetReplicas())
			}
		}
		return err
	}))
	d.awaitAcks(recoveryPartitions)
}

// finish returns the number of acknowledged messages that are lost. The report must cover each.
func (d *disaster) finish() (missing int) {
	d.stopProducers()
	stored := d.stored()
	d.awaitConsumers(stored)
	for at, payload := range d.acked {
		if stored[at] == payload {
			continue
		}
		missing++
		isReported := slices.ContainsFunc(d.losses, func(l *tapedeckv1.Loss) bool {
			return l.GetGroup() == fmt.Sprint("t/", at.partition) &&
				l.GetOffsets().GetFirstOffset() <= at.offset && at.offset < l.GetOffsets().GetResumeOffset()
		})
		if !isReported {
			d.t.Errorf("%v has %q instead of %s, which no loss covers", at, stored[at], payload)
		}
	}
	if records := d.consume("t", len(stored)); len(records) != len(stored) {
		d.t.Errorf("a new Kafka consumer read %d messages of %d", len(records), len(stored))
	}
	d.t.Logf("%d messages were acknowledged, and %d of them are lost", len(d.acked), missing)

	survivor := d.survivors[0]
	metrics := must(survivor.Client.Metrics(d.context(), survivor.Address))
	if !regexp.MustCompile(fmt.Sprintf(`(?m)^tapedeck_recovery_losses\S* %d$`, len(d.losses))).MatchString(metrics) {
		d.t.Errorf("the metric does not show %d losses", len(d.losses))
	}
	check(d.t, d.cli().ExpectOutput(d.context(), "cluster status", "MAY HAVE LOST DATA"))
	check(d.t, d.cli().ExpectOutput(d.context(), d.manualSteps("cluster recover --clear")[0], "no losses"))
	return missing
}

func TestIntegrationRecoverTwoOfThreeFromACurrentSurvivor(t *testing.T) {
	t.Parallel()
	d := prepareDisaster(t, 3)
	check(t, d.cli().ExpectRefusal(d.context(), "cluster recover --lost n2,n3 --yes", "is not lost"))
	// From here on n1 is in every quorum.
	d.lost[0].Kill()
	d.awaitAcks(recoveryPartitions)
	d.lost[1].Kill()
	d.recoverGroups()
	d.replaceLostNodes()
	if missing := d.finish(); missing > 0 {
		t.Errorf("%d messages are lost although the survivor had them all", missing)
	}
}

func TestIntegrationRecoverTwoOfThreeFromALaggingSurvivor(t *testing.T) {
	t.Parallel()
	d := prepareDisaster(t, 3)
	d.survivors[0].Kill()
	d.awaitAcks(recoveryPartitions)
	for _, n := range d.lost {
		n.Kill()
	}
	d.recoverMetadata()
	check(t, d.Await(d.context(), time.Minute, func(ctx context.Context) error {
		return d.cli().ExpectOutput(ctx, d.manualSteps("cluster recover --lost")[0], "ALREADY REFUSES")
	}))
	d.recoverGroups()
	if d.finish() == 0 {
		t.Error("no message is lost, so the survivor did not lag")
	}

	// Nothing can tell the lost nodes while the survivor is down, but the client knows.
	stored := d.stored()
	check(t, d.survivors[0].Stop())
	exportBoth := fmt.Sprint("export --data ", d.lost[0].Data, " --data ", d.survivors[0].Data)
	check(t, harness.NewCLI(d.Bin).ExpectRefusal(d.context(), exportBoth, "export that one alone"))
	check(t, errors.Join(d.lost[0].Launch(), d.lost[1].Start(d.context())))
	ctx, cancel := context.WithTimeout(d.context(), 3*time.Second)
	defer cancel()
	if _, err := d.native.Fetch(ctx, client.FetchRequest{Topic: "t"}); err == nil {
		t.Error("the client reads from the lost nodes")
	}
	check(t, d.survivors[0].Start(d.context()))
	d.awaitLostNodesExit()
	if !maps.Equal(d.stored(), stored) {
		t.Error("the return of the lost nodes has changed the messages")
	}
}

func TestIntegrationRecoverTwoOfFive(t *testing.T) {
	t.Parallel()
	d := prepareDisaster(t, 5, "--object-store", "file://"+t.TempDir())
	var doomed []string
	for _, g := range must(d.Describe(d.context())).GetGroups() {
		isLost := func(r *tapedeckv1.ReplicaInfo) bool { return r.GetNode() == "n2" || r.GetNode() == "n3" }
		if surviving := slices.DeleteFunc(g.GetReplicas(), isLost); len(surviving) == 1 {
			doomed = append(doomed, fmt.Sprint("t/", g.GetPartition()))
		}
	}
	for _, n := range d.lost {
		n.Kill()
	}
	d.recoverGroups()
	for _, loss := range d.losses {
		if !slices.Contains(doomed, loss.GetGroup()) {
			t.Errorf("%s was recovered, but only %v had lost a quorum", loss.GetGroup(), doomed)
		}
	}
	d.returnLostNodes()
	d.replaceLostNodes()
	d.finish()
}
