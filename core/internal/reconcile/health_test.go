package reconcile

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestLossOfOneRackIsRepairedBelowHalfOfTheNodes(t *testing.T) {
	for _, c := range []struct {
		lost, others int
		isSuspended  bool
	}{{2, 3, false}, {3, 4, false}, {2, 2, true}} {
		var nodes []*model.Node
		for i := range c.lost + c.others {
			state := model.NodeState{Rack: "up", Health: model.NodeUp}
			if i < c.lost {
				state = model.NodeState{Rack: "lost", Health: model.NodeUnreachable}
			}
			nodes = append(nodes, &model.Node{NodeState: state})
		}
		if why := suspension(nodes); (why != "") != c.isSuspended {
			t.Errorf("%+v: the suspension is %q", c, why)
		}
	}
}
