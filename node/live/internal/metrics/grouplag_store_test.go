package metrics_test

import (
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/node/live"
)

const blocked = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_BLOCKED

type faultyStore struct {
	objectstore.Store
	isDown, isReadOnly, hasLostObjects atomic.Bool
}

var errStore = errors.New("the store refuses")

func (s *faultyStore) Get(key string, offset int64, buf []byte) (int, error) {
	switch {
	case s.isDown.Load():
		return 0, errStore
	case s.hasLostObjects.Load() && !strings.HasSuffix(key, "marker"):
		return 0, objectstore.ErrNotFound
	}
	return s.Store.Get(key, offset, buf)
}

func (s *faultyStore) Put(key string, body io.ReadSeeker, size int64) error {
	if s.isDown.Load() || s.isReadOnly.Load() {
		return errStore
	}
	return s.Store.Put(key, body, size)
}

func TestGroupThatWaitsForTheObjectStoreIsBlocked(t *testing.T) {
	store := &faultyStore{Store: must(filestore.Open(t.TempDir(), 16))}
	configure := func(cfg *live.Config) {
		cfg.ObjectStore = store
		cfg.Limits.SegmentAge = time.Second
	}
	withConfig(t, configure, func(r *rig) {
		must(r.client.UpdateTopic(r.t.Context(),
			&tapedeckv1.UpdateTopicRequest{Topic: "t", LocalRetentionTime: durationpb.New(time.Second)}))
		must(r.client.CreateSubscription(r.t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "s"}))
		r.join()
		r.commit(0)
		r.publish(3)
		time.Sleep(70 * time.Second)

		store.hasLostObjects.Store(true)
		if _, err := r.backend.Call(r.t.Context(), &call.Fetch{Topic: "t"}, 0); err == nil {
			r.t.Fatal("the messages are not evicted")
		}
		if d := r.expect(blocked, true, "missing or corrupt"); !strings.Contains(d.GetAdvice(), "reset g t 0:OFFSET") {
			r.t.Errorf("the advice is %q", d.GetAdvice())
		}
		unattended := must(r.client.GetSubscription(r.t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: "t/s"}))
		if d := unattended.GetDiagnosis(); !strings.Contains(d.GetAdvice(), "seek t/s 0:OFFSET") {
			r.t.Errorf("the subscription's diagnosis is %v", d)
		}

		store.hasLostObjects.Store(false)
		store.isReadOnly.Store(true)
		time.Sleep(time.Minute)
		r.expect(behind, false, "has waited at offset 0")

		store.isDown.Store(true)
		time.Sleep(20 * time.Second)
		r.expect(blocked, true, "only in the object store, which fails")
		r.expectMetric(`{cause="blocked",group="g",node="n1"} 1`)
	})
}
