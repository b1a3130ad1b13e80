package sim

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

func init() { handlers["strike"] = (*scenario).strike }

// strike KIND [NODE [PEER]] at= [for=] and what the kind needs
func (s *scenario) strike(c *command) {
	k := Strike{Kind: c.arg("kind")}
	if !slices.Contains(StrikeKinds(), k.Kind) {
		c.fail("%q is not one of %s", k.Kind, strings.Join(StrikeKinds(), ", "))
	}
	k.At, k.For, k.By = c.duration("at", 0), c.duration("for", 0), c.duration("by", 0)
	k.Again, k.Stays = c.choice("again", "false", "true") == "true", c.choice("stays", "false", "true") == "true"
	k.Free, k.Where, k.Draw = c.num("free", 0), c.str("where", ""), c.num("draw", 0)
	if k.Kind != strikePowerCut && k.Kind != strikeRolling {
		k.Node = s.planNode(c)
	}
	if slices.Contains([]string{strikeCut, strikeOneWay, strikeHold, strikeReset, strikeSlowLink}, k.Kind) {
		k.Peer = s.planNode(c)
	}
	k.Call = c.str("call", "")
	if _, known := diskCalls[k.Call]; !known && k.Kind == strikeFail {
		c.fail("call=%s is not one of read, sync, write", k.Call)
	}
	if v := c.str("unsynced", ""); v != "" {
		k.Unsynced = strings.Split(v, ",")
		for _, u := range k.Unsynced {
			if !slices.Contains([]string{string(loseUnsynced), string(keepUnsynced), string(tearUnsynced)}, u) {
				c.fail("unsynced=%s is not one of lose, keep, torn", u)
			}
		}
	}
	s.plan.Strikes = append(s.plan.Strikes, k)
}

// planNode reads a node's name. A strike on one that joins comes in time or not.
func (s *scenario) planNode(c *command) model.NodeID {
	name := c.arg("node")
	if n, err := strconv.Atoi(strings.TrimPrefix(name, "n")); err != nil || n < 1 || n > 99 || name[0] != 'n' {
		c.fail("%q is not a node's name, such as n1", name)
	}
	return model.NodeID(name)
}
