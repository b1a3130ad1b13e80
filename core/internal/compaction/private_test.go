package compaction

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestPrivateCopyReplacesNothing(t *testing.T) {
	private := outbox.AudienceOf(&model.Subscription{Name: "failed"})
	log := []struct {
		key      string
		audience outbox.Audience
	}{{"a", 0}, {"a", private}, {"b", private}, {"b", private}, {"c", private}, {"c", 0}}
	var views []batch.View
	for offset, m := range log {
		var b outbox.Builder
		b.Add(outbox.Destination{Audience: m.audience}, batch.Message{Key: []byte(m.key)})
		v := batch.View(b.Batches()[0].Batch).WithProducer(outbox.Producer(1), 1)
		v.Stamp(model.Offset(offset), 0)
		views = append(views, v)
	}

	r := &rewriter{keys: keyMap{maxKeys: 9}, end: model.Offset(len(log)), chunkBytes: 1 << 20}
	r.collect(views, 0)
	r.rewrite(views, 0)
	stored, err := r.ready[0].Batches(&call.ReadResult{Run: r.ready[0].batch}, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	var got []model.Offset
	for _, v := range stored {
		got = append(got, v.Base())
	}
	if want := []model.Offset{0, 1, 2, 3, 5}; !slices.Equal(got, want) {
		t.Errorf("offsets %v survive, want %v", got, want)
	}
}
