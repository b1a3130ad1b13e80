package meta

import (
	"reflect"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestADiffIsSortedAndBounded(t *testing.T) {
	var d Diff
	for _, id := range []model.GroupID{3, 1, 3} {
		d.addGroup(id)
	}
	if got, want := d.Take(), (Diff{Groups: []model.GroupID{1, 3}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for id := range model.TopicID(maxIDs + 2) {
		d.addTopic(id)
	}
	if got := d.Take(); !reflect.DeepEqual(got, Diff{All: true}) {
		t.Errorf("got All %v and %d topics, want only All", got.All, len(got.Topics))
	}
	if got := d.Take(); !reflect.DeepEqual(got, Diff{}) {
		t.Errorf("%+v remains after Take", got)
	}
}
