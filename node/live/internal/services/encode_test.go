package services

import (
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

// A batch comes as its producer made it. One whose attributes are no text must not make
// every answer fail that has it: its partition would stand still for good.
func TestAttributesThatAreNoTextArriveAllTheSame(t *testing.T) {
	v := batch.Encode([]batch.Message{{Attributes: []batch.Attribute{{Name: "a\xff", Value: "\xfe!"}}}},
		batch.Options{})
	d := &Dispatcher{Control: admission.New(admission.NewBudgets(admission.Resources{}))}
	res, failure := d.fromPull(admission.Decoded, &call.PullResult{Ranges: []call.PulledRange{
		{Range: call.Range{To: 1}, Batches: []batch.View{v}}}})
	if failure != nil {
		t.Fatal(failure)
	}
	if _, err := proto.Marshal(res); err != nil {
		t.Fatal(err)
	}
	if got := res.GetMessages()[0].GetAttributes()["a\uFFFD"]; got != "\uFFFD!" {
		t.Fatalf("%q", res.GetMessages()[0].GetAttributes())
	}
}

// A delay that is written is meant, 0s too.
func TestADelayOfNothingIsGiven(t *testing.T) {
	for _, c := range []struct {
		delay *durationpb.Duration
		want  time.Duration
	}{{nil, 0}, {durationpb.New(0), call.AtOnce}, {durationpb.New(time.Second), time.Second}} {
		n, err := toNack(&tapedeckv1.NackRequest{Delay: c.delay})
		if err != nil || n.Delay != c.want {
			t.Errorf("%v is taken for %+v, %v", c.delay, n, err)
		}
	}
}

func TestRelayRecognizesAnotherCluster(t *testing.T) {
	own := &tapedeckv1.GetClusterResponse{ClusterId: "a"}
	for peer, want := range map[string]bool{"a": false, "b": true, "": false} {
		if got := differentClusters(own, &tapedeckv1.GetClusterResponse{ClusterId: peer}); got != want {
			t.Errorf("cluster %q: got %v, want %v", peer, got, want)
		}
	}
}

// What waits for a dead-letter topic is a partition's state, and its lag is known
// all the same; an error that hides the lag is told before it.
func TestADeadLetterThatWaitsIsThePartitionsState(t *testing.T) {
	n := &Dispatcher{}
	waits := call.SubscriptionPartition{CursorState: call.CursorState{Waits: "waits: for dead"}, Lag: 3}
	waits.Obstacle.Kind = call.ObstacleFault
	both := waits
	both.Err = model.Errorf(model.Unavailable, "no leader")
	got := n.fromGetSubscription(&call.GetSubscriptionResult{
		Partitions: []call.SubscriptionPartition{{}, waits, both}},
		retentionLimits{time: time.Hour}, time.Unix(0, 0)).GetPartitions()
	if got[0].GetError() != nil || got[1].GetLag() != 3 || got[1].GetError().GetMessage() != "waits: for dead" ||
		got[1].GetError().GetCode() != int32(connect.CodeFailedPrecondition) ||
		got[2].GetError().GetMessage() != "no leader" {
		t.Errorf("%v", got)
	}
}
