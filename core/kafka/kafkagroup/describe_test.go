package kafkagroup

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestADescriptionHasTheLagOfThePartitionsThatRespond(t *testing.T) {
	h := newHost(t)
	h.leaderless = firstPartition + 1
	Route(h, call.GetGroupLag("g"))
	const deletedTopic = 9
	offsets := []call.GroupOffset{{TopicID: 1, Partition: 1}, {TopicID: deletedTopic}, {TopicID: 1, Offset: 40}}
	respond[*call.GetGroup](h, &call.GroupDescription{Offsets: offsets}, nil)

	d := resultOf[*call.GroupDescription](h)
	if len(d.Offsets) != 2 || len(d.Partitions) != 2 {
		t.Fatalf("got %+v", d)
	}
	if lag, _ := d.Partitions[0].Lag(); lag != 60 || d.Partitions[0].Topic != "orders" {
		t.Errorf("the lag is %d in %+v", lag, d.Partitions[0])
	}
	if d.Partitions[1].Err == nil {
		t.Error("the partition without a leader has no error")
	}
}

func TestACatalogThatIsBeingRebuiltHidesNoOffsets(t *testing.T) {
	h := newHost(t)
	Route(h, call.GetGroupLag("g"))
	h.rebuildErr = errNoLeader
	respond[*call.GetGroup](h, &call.GroupDescription{}, nil)
	h.wantError(errNoLeader)
}

func TestAShareGroupIsDescribedAfterItsCoordinatorForgetsIt(t *testing.T) {
	h := newHost(t)
	h.latest.sub = subscriptionOfG()
	Route(h, &call.GetGroup{GroupRef: groupG})
	h.forgetGroup()
	if d := resultOf[*call.GroupDescription](h); d.Type != call.GroupShare || len(d.Subscriptions) != 1 {
		t.Errorf("got %+v", d)
	}
}

func TestAListHasTheGroupsOfAllCoordinatorsAndOfTheCatalog(t *testing.T) {
	for _, second := range []string{"a", "g"} {
		h := newHost(t)
		h.latest.sub = subscriptionOfG()
		List(h, call.ListGroupPage{})
		respond[*call.ListGroups](h, &call.GroupList{Groups: []call.GroupSummary{{Name: "z"}}}, nil)
		respond[*call.ListGroups](h, &call.GroupList{Groups: []call.GroupSummary{{Name: second}}}, nil)

		var names []string
		for _, group := range resultOf[*call.GroupList](h).Groups {
			names = append(names, group.Name)
		}
		if want := slices.Compact([]string{second, "g", "z"}); !slices.Equal(names, want) {
			t.Errorf("got %v, want %v", names, want)
		}
	}
}

func TestAListFailsWithOneCoordinator(t *testing.T) {
	h := newHost(t)
	h.leaderless = model.FirstCoordinatorGroup
	List(h, call.ListGroupPage{})
	h.wantError(errNoLeader)
}

func TestAConfigurationIsFreshOnRequest(t *testing.T) {
	for fresh, wantVersion := range map[bool]uint64{false: 10, true: 11} {
		h := newHost(t)
		GetConfig(h, &call.GetGroupConfig{Fresh: fresh})
		if result := resultOf[*call.GroupConfigResult](h); result.MapVersion != wantVersion || len(result.Names) != 1 {
			t.Errorf("fresh %v: got %+v", fresh, result)
		}
	}
}
