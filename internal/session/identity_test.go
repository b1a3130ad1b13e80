package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// outage lets one message time out, and returns the error of the next one.
func (r *rig) outage(t *testing.T) *model.Error {
	t.Helper()
	r.b.fault = func(c call.Client) *model.Error {
		if _, ok := c.(*call.PublishBatch); ok {
			return model.Errorf(model.Unavailable, "gone")
		}
		return nil
	}
	_ = r.publish("k")
	r.b.fault = nil
	err := r.publish("k")
	r.check(t)
	return err
}

func (r *rig) publish(key string) *model.Error {
	token := uint64(len(r.added) + 1)
	if err := r.add(key, token); err != nil {
		return err
	}
	r.run(3 * time.Second)
	return r.outcomes[token].Err
}

func TestAProducerContinuesWhenItsNameIsForgotten(t *testing.T) {
	for _, isDefault := range []bool{false, true} {
		r := newRig(3, ProducerConfig{Anonymous: isDefault, DeliveryTimeout: 2 * time.Second}, 4)
		keys := []string{"a", "b", "c", "d", "e", "f", "g", "k"}
		for range 3 {
			for _, key := range keys {
				_ = r.publish(key)
			}
			r.b.forgetName()
			if err := r.outage(t); err != nil {
				t.Fatal(err)
			}
			for _, q := range r.p.order {
				if q.id != r.b.id {
					t.Errorf("partition %d is at ID %d, which nobody can fence", q.number, q.id)
				}
			}
		}
	}
}

func TestAProducerSeesWhoOpenedItsForgottenName(t *testing.T) {
	r := newRig(3, ProducerConfig{DeliveryTimeout: 2 * time.Second}, 1)
	if err := r.outage(t); err != nil {
		t.Fatal(err)
	}
	r.b.forgetName()
	r.b.epoch++
	if err := r.outage(t); err == nil || err.Reason != model.ReasonFenced {
		t.Fatalf("got %v", err)
	}
}

func TestAnAnonymousProducerRaisesItsOwnEpoch(t *testing.T) {
	r := newRig(3, ProducerConfig{Anonymous: true, DeliveryTimeout: 2 * time.Second}, 1)
	r.b.issuesAnonymous = true
	for range 2 {
		if err := r.outage(t); err != nil {
			t.Fatal(err)
		}
	}
	if r.b.epoch != 1 || r.p.epoch != 3 {
		t.Errorf("%d openings, and the producer is at epoch %d", r.b.epoch, r.p.epoch)
	}

	// A restored cluster refuses the ID.
	r.b.fault = func(call.Client) *model.Error {
		r.b.fault = nil
		return model.Invalid("producer.id", "was never issued")
	}
	old := r.p.id
	if r.publish("k") == nil || r.publish("k") != nil || r.p.id == old {
		t.Errorf("after a restore: %+v", r.outcomes)
	}
}

func TestANamedProducerOpensAgainOnlyAfterItsReservedEpochs(t *testing.T) {
	for _, hasRival := range []bool{false, true} {
		r := newRig(3, ProducerConfig{DeliveryTimeout: 2 * time.Second}, 1)
		r.b.reservesEpochs = true
		if err := r.outage(t); err != nil {
			t.Fatal(err)
		}
		if r.b.epoch != model.ReservedEpochs || r.p.epoch != 2 {
			t.Fatalf("the name is at epoch %d, and the producer at %d", r.b.epoch, r.p.epoch)
		}
		r.p.last = r.p.epoch
		if hasRival {
			r.b.epoch++
		}
		if err := r.outage(t); (err != nil) != hasRival {
			t.Errorf("with a rival: %t; got %v", hasRival, err)
		}
	}
}
