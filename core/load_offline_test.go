package core

import (
	"reflect"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// Offline tools know a directory's ID, but not its node's name.
func TestAnOfflineLoadChoosesTheReplicaThatARebuildAdds(t *testing.T) {
	d := &definition{group: model.Group{Founders: []model.ReplicaID{1},
		Replicas: []model.Replica{{ID: 1, Node: "n1", Disk: 7}}}}
	change := &d.group.Change
	change.ID, change.Remove, change.Removed = 1, 1, true
	change.Add = model.Replica{ID: 2, Node: "n1", Disk: 7, Joined: true}
	offline, online := (&Loaded{disk: 7}).fresh(d), (&Loaded{self: "n1", disk: 7}).fresh(d)
	if !reflect.DeepEqual(offline, online) {
		t.Errorf("offline: %+v; the node itself: %+v", offline, online)
	}
}
