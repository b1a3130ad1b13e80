package outbox

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestSlicesOfABatchKeepItsAudience(t *testing.T) {
	failed, other := &model.Subscription{Name: "failed"}, &model.Subscription{Name: "other"}
	for _, audience := range []Audience{0, AudienceOf(failed)} {
		var b Builder
		for b.Add(Destination{Audience: audience}, batch.Message{}) { // the most messages that a batch can have
		}
		whole := batch.View(b.Batches()[0].Batch).WithProducer(Producer(1), 1)
		for _, from := range []model.Offset{0, 1, whole.Next() - 1} {
			slice, err := new(batch.Slicer).Run([]batch.View{whole}, from, whole.Next())
			if err != nil {
				t.Fatal(err)
			}
			views := []batch.View{slice}
			if len(Exclude(nil, views, failed)) > 0 {
				t.Errorf("audience %d: the slice from %d is withheld from its recipient", audience, from)
			}
			if withheld := len(Exclude(nil, views, other)) > 0; withheld != (audience != 0) {
				t.Errorf("audience %d: the slice from %d is withheld from others: %v", audience, from, withheld)
			}
		}
	}
}
