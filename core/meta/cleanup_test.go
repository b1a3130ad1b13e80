package meta

import (
	"fmt"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestChunkTopicFollowsItsTopic(t *testing.T) {
	m := machineAtV2(t)
	with := func(req call.Request, c model.Cleanup) call.Request {
		return &call.WithOptions{Request: req, Options: call.Options{Cleanup: c}}
	}
	expect := func(want string) {
		t.Helper()
		got := ""
		for _, topic := range m.Catalog().Topics() {
			if _, ok := model.ChunkGroup(m.Catalog(), topic.ID, 0); ok || topic.IsHidden() {
				got += fmt.Sprint(topic.Name[len(topic.Name)-2:], len(topic.Partitions), " ")
			}
		}
		if got != want {
			t.Errorf("got the topics %q, want %q", got, want)
		}
	}
	compact := model.Cleanup{Policy: model.CleanupCompact}
	create, update := &call.CreateTopic{Name: "kv", Partitions: 2}, &call.UpdateTopic{Name: "kv"}
	applyAll(t, m, model.FailedPrecondition, with(create, compact))
	applyAll(t, m, model.OK, &call.SetClusterVersion{Version: compat.V3}, with(create, compact), with(create, compact))
	expect("kv2 ed2 ")
	applyAll(t, m, model.AlreadyExists, with(create, model.Cleanup{Policy: model.CleanupDelete}))
	applyAll(t, m, model.InvalidArgument, with(update, model.Cleanup{Policy: 9}),
		with(update, model.Cleanup{MinLag: time.Hour, MaxLag: time.Minute}))
	applyAll(t, m, model.OK, with(update, model.Cleanup{Policy: model.CleanupDelete}),
		&call.UpdateTopic{Name: "kv", Partitions: 3}, &call.CreateSubscription{Topic: "kv", Name: "s",
			StartsAt: make([]model.Offset, 3)}, &call.DetachTopic{Name: "kv"})
	expect("kv3 ed3 ")
	applyAll(t, m, model.OK, &call.DeleteSubscription{Subscription: "kv/s"})
	expect("")
}
