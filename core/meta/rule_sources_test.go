package meta

import (
	"fmt"
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
)

func TestARuleStaysUntilItsLastSourceWithdrawsIt(t *testing.T) {
	m := machineAtV2(t)
	// step makes a change, and compares the number of rules and their sources after a restart.
	step := func(op auth.Op, source, want string) {
		t.Helper()
		change := auth.Change{Op: op, Rule: auth.Rule{Principal: "p", Permission: auth.Monitor}, Source: source,
			Known: m.state.version}
		applyAll(t, m, 0, &call.ChangePolicy{Change: change})
		restored, err := restore(m.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		var sources []string
		for _, s := range restored.policy.Sources {
			sources = append(sources, s.Source)
		}
		if got := fmt.Sprintf("%d %q", len(restored.policy.Rules), sources); got != want {
			t.Errorf("after %+v: got %s, want %s", change, got, want)
		}
	}
	applyAll(t, m, 0, &call.SetClusterVersion{Version: compat.V7})
	step(auth.GrantPermission, "", `1 []`)
	applyAll(t, m, 0, &call.SetClusterVersion{Version: compat.V8})
	step(auth.GrantPermission, "", `1 [""]`)
	step(auth.GrantPermission, "b", `1 ["b"]`)
	step(auth.GrantPermission, "a", `1 ["a" "b"]`)
	step(auth.GrantPermission, "a", `1 ["a" "b"]`)
	step(auth.GrantPermission, "", `1 ["a" "b"]`)
	step(auth.RevokePermission, "b", `1 ["a"]`)
	step(auth.RevokePermission, "a", `0 []`)
	step(auth.GrantPermission, "a", `1 ["a"]`)
	step(auth.GrantPermission, "b", `1 ["a" "b"]`)
	step(auth.RevokePermission, "", `0 []`)
}
