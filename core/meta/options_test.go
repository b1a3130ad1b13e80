package meta

import (
	"bytes"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// applyAll requires that each request ends with the code, and that a refusal changes nothing.
func applyAll(t *testing.T, m *Machine, want model.Code, requests ...call.Request) {
	t.Helper()
	for i, req := range requests {
		before := m.Snapshot()
		_, err := m.state.apply(req)
		if err == nil && want != model.OK || err != nil && (err.Code != want || !bytes.Equal(before, m.Snapshot())) {
			t.Fatalf("request %d: got %v; want code %d, and no change after an error", i, err, want)
		}
		if err := m.state.check(); err != nil {
			t.Fatal(err)
		}
	}
}

func machineAtV2(t *testing.T) *Machine {
	m := New(firstFounding(3))
	applyAll(t, m, model.FailedPrecondition, &call.WithOptions{Request: &call.CreateTopic{Name: "t"}},
		&call.DetachTopic{Name: "t"})
	applyAll(t, m, model.OK, &call.SetClusterVersion{Version: compat.V2})
	return m
}

func TestExclusiveCreationAcceptsOnlyItsRetry(t *testing.T) {
	m := machineAtV2(t)
	for _, create := range []call.Request{&call.CreateTopic{Name: "t"}, &call.CreateSubscription{Topic: "t", Name: "s"}} {
		first := &call.WithOptions{Request: create, Options: call.Options{Exclusive: true}, Token: 1}
		applyAll(t, m, model.OK, first, first, create)
		applyAll(t, m, model.AlreadyExists, &call.WithOptions{Request: create, Options: first.Options, Token: 3},
			&call.WithOptions{Request: create, Options: call.Options{Labels: model.Labels{{Key: "k"}}}})
	}
}

func TestOptionLimits(t *testing.T) {
	m := machineAtV2(t)
	var full call.Options
	for i := range model.MaxLabels {
		full.Labels = append(full.Labels,
			model.Label{Key: strconv.Itoa(i), Value: strings.Repeat("v", model.MaxLabelValueBytes)})
	}
	applyAll(t, m, model.OK, &call.WithOptions{Request: &call.CreateTopic{Name: "t"}, Options: full})
	update := &call.UpdateTopic{Name: "t", Partitions: 2}
	for _, o := range []call.Options{
		{Labels: model.Labels{{Key: "extra"}}}, {Labels: model.Labels{{Key: "0", Value: "\xff"}}},
		{RemoveLabels: []string{"a=b"}}, {Alias: "a"}, {Exclusive: true}, {Retention: time.Hour},
	} {
		applyAll(t, m, model.InvalidArgument, &call.WithOptions{Request: update, Options: o})
	}
	applyAll(t, m, model.InvalidArgument, &call.WithOptions{}, &call.WithOptions{Request: &call.DeleteTopic{Name: "t"}})

	for i := range maxAllLabelBytes/labelBytes(full.Labels) - 1 {
		_, err := m.state.apply(&call.WithOptions{Request: &call.CreateTopic{Name: strconv.Itoa(i)}, Options: full})
		if err != nil {
			t.Fatal(err)
		}
	}
	applyAll(t, m, model.ResourceExhausted, &call.WithOptions{Request: &call.CreateTopic{Name: "last"}, Options: full})
}

func TestOptionsSurviveABackup(t *testing.T) {
	source, target := machineAtV2(t), machineAtV2(t)
	options := call.Options{Labels: model.Labels{{Key: "k", Value: "v"}}, Alias: "a", Retention: 1000 * time.Hour}
	applyAll(t, source, model.OK,
		&call.WithOptions{Request: &call.CreateTopic{Name: "t"}, Options: call.Options{Labels: options.Labels}},
		&call.WithOptions{Request: &call.CreateSubscription{Topic: "t", Name: "s"}, Options: options},
		&call.CreateTopic{Name: "_deleted.1.t"}, &call.DetachTopic{Name: "t"}, &call.CreateTopic{Name: "t"})
	applyAll(t, target, model.OK, &call.BeginRestore{Source: 99, Catalog: source.BackupState()}, &call.FinishRestore{})
	if got, want := target.state.topics, source.state.topics; !reflect.DeepEqual(got, want) {
		t.Errorf("topics are %+v; want %+v", got, want)
	}
	d, ok := target.state.SubscriptionByAlias("a")
	if !ok || d.DetachedTopic != "_deleted.2.t" || d.Retention != options.Retention || d.Labels.Get("k") != "v" {
		t.Fatalf("the subscription is %+v", d)
	}
	applyAll(t, source, model.OK, &call.DeleteTopic{Name: d.DetachedTopic, Force: true})
	applyAll(t, target, model.OK, &call.ExpireSubscription{ID: d.ID, Changed: d.Changed})
	for _, s := range []*state{source.state, target.state} {
		if len(s.topics) != 2 || len(s.index.alias) != 0 {
			t.Errorf("%d topics and %d aliases remain", len(s.topics), len(s.index.alias))
		}
	}
}

func TestKafkaConfigNeedsVersion4AndSurvivesABackup(t *testing.T) {
	source, target := machineAtV2(t), machineAtV2(t)
	config := model.Labels{{Key: "preallocate", Value: "true"}, {Key: "segment.ms", Value: "1"}}
	create := &call.WithOptions{Request: &call.CreateTopic{Name: "t"}, Options: call.Options{KafkaConfig: config}}
	noLocal := &call.UpdateTopic{Name: "t", Settings: model.TopicSettings{LocalRetentionTime: model.NoLocalRetention}}
	update := &call.WithOptions{Request: noLocal, Options: call.Options{RemoveKafkaConfig: []string{"preallocate"}}}
	applyAll(t, source, model.OK, &call.SetClusterVersion{Version: compat.V3})
	applyAll(t, source, model.FailedPrecondition, create, update, noLocal)
	if feature := featureOf(&call.WithOptions{Request: noLocal}); feature.Since != compat.V4 {
		t.Errorf("a gateway sends the removal of a local retention at version %d", feature.Since)
	}

	upgrade := &call.SetClusterVersion{Version: compat.V4}
	applyAll(t, source, model.OK, upgrade, create, create, update)
	applyAll(t, source, model.AlreadyExists, create)
	tooLong := model.Labels{{Key: "k", Value: strings.Repeat("v", model.MaxLabelValueBytes+1)}}
	applyAll(t, source, model.InvalidArgument,
		&call.WithOptions{Request: noLocal, Options: call.Options{KafkaConfig: tooLong}})
	applyAll(t, target, model.OK, upgrade, &call.BeginRestore{Source: 99, Catalog: source.BackupState()})
	if got, _ := target.state.Topic("t"); !reflect.DeepEqual(got.KafkaConfig, config[1:]) {
		t.Errorf("the restored topic has %v", got.KafkaConfig)
	}
}
