package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

const laterWrite = "has written to the object store since the restore"

func tieredConfig() core.Config {
	return core.Config{
		Coordinators: 1,
		Timing:       core.Timing{BackupEvery: time.Second},
		Limits:       core.Limits{SegmentBytes: 100},
	}
}

// rehearsal is a line of clusters on one store. Each was restored from the one before, and all keep running.
type rehearsal struct {
	t        *testing.T
	clusters []*cluster
}

func newRehearsal(t *testing.T, restores int) *rehearsal {
	store := simstore.New()
	source := newClusterOn(t, 1, tieredConfig(), store)
	source.createTopic("t", 1, 1)
	r := &rehearsal{t: t, clusters: []*cluster{source}}
	r.closeSegment()
	for i := range restores {
		r.pass(2 * time.Second)
		next := newClusterOn(t, 1, tieredConfig(), store)
		next.crash("n1")
		next.now = source.now
		next.nodes["n1"].folders = model.DiskID(i + 1) // for a cluster ID of its own
		next.wipe("n1")
		r.clusters = append(r.clusters, next)
		r.pass(2 * time.Second)
		if _, err := r.restore(call.Restore{Source: r.id(i)}); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

func (r *rehearsal) id(i int) uint64 {
	id, _ := r.clusters[i].nodes["n1"].host.Shard().ClusterID()
	return id
}

func (r *rehearsal) pass(d time.Duration) {
	for _, c := range r.clusters {
		c.pass(d)
	}
}

// closeSegment makes the first cluster write a partition's manifest, but no catalog.
func (r *rehearsal) closeSegment() {
	for range 2 {
		publish := &call.Publish{Topic: "t", Messages: []batch.Message{{Payload: make([]byte, 200)}}}
		must[*call.PublishResult](r.t)(r.clusters[0].call("n1", publish))
	}
}

// restore repeats a request to the last cluster until it is done or refused.
func (r *rehearsal) restore(request call.Restore) (*call.RestoreStatus, *model.Error) {
	for range 100 {
		result, err := r.clusters[len(r.clusters)-1].call("n1", &request)
		if err != nil {
			return nil, err
		}
		if status := result.(*call.RestoreStatus); status.Done {
			return status, nil
		}
		r.pass(200 * time.Millisecond)
	}
	r.t.Fatal("the restore does not end")
	return nil, nil
}

func (r *rehearsal) expectRefusal(own call.Restore) {
	r.t.Helper()
	if _, err := r.restore(own); err == nil || !strings.Contains(err.Message, laterWrite) {
		r.t.Fatalf("ownership of a cluster that has written: %v", err)
	}
}

func (r *rehearsal) expectReport(request call.Restore, wantsWarning bool) {
	r.t.Helper()
	report, err := r.restore(request)
	if err != nil || strings.Contains(report.Problem, laterWrite) != wantsWarning {
		r.t.Fatalf("%+v: got %+v, %v", request, report, err)
	}
}

func TestOwnershipIsRefusedUntilAReportHasShownTheLastWrite(t *testing.T) {
	r := newRehearsal(t, 1)
	own := call.Restore{TakeOwnership: true}
	r.clusters[0].createTopic("later", 1, 1)
	r.pass(10 * time.Second)
	r.expectRefusal(own)
	r.expectRefusal(own)
	r.expectReport(call.Restore{}, true)

	r.closeSegment()
	r.pass(10 * time.Second)
	r.expectRefusal(own)
	r.expectReport(call.Restore{}, true)

	last := r.clusters[1]
	last.crash("n1")
	last.start("n1")
	r.expectRefusal(own)
	r.expectReport(call.Restore{}, true)
	r.expectReport(own, false)
}

func TestOwnershipWaitsForTheNextWriteOfARecentSource(t *testing.T) {
	r := newRehearsal(t, 1)
	r.clusters[0].at(500*time.Millisecond, r.closeSegment)
	r.expectRefusal(call.Restore{TakeOwnership: true})
}

func TestOwnershipOfAnEarlierSourceThatHasWrittenIsRefused(t *testing.T) {
	r := newRehearsal(t, 2)
	r.expectReport(call.Restore{TakeOwnership: true}, false)
	r.pass(6 * time.Second)
	r.closeSegment()
	r.pass(10 * time.Second)
	own := call.Restore{Source: r.id(0), TakeOwnership: true}
	r.expectRefusal(own)
	r.expectReport(call.Restore{}, true)
	r.expectReport(own, false)
}
