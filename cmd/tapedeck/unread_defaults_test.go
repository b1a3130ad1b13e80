package main

import (
	"strings"
	"testing"
)

func (s shell) refusesUsage(args, want string) {
	s.t.Helper()
	if out, code := s.run("", strings.Fields(args)...); code != 2 || !strings.Contains(out, want) {
		s.t.Errorf("%s: exit code %d, want 2 and %q in:\n%s", args, code, want, out)
	}
}

func TestADefaultDryRunChangesNothing(t *testing.T) {
	s := singleNode(t)
	s.ok("", "topic create t --replicas 1")
	s.ok("", "subscription create t/a")
	s.ok("x\n", "pub t")
	apply := "apply -f " + configFile(t, "topics: [{name: made, replicas: 1}]")
	check := func(config string) {
		t.Helper()
		if out, code := s.run("", strings.Fields(apply+config)...); code != 3 {
			t.Errorf("apply%s: exit code %d:\n%s", config, code, out)
		}
		s.ok("", "subscription seek t/a latest --yes"+config)
		s.ok("", "group reset g t latest --create"+config)
		s.refusesUsage("subscription delete t/a"+config, "has no dry run")
		s.ok("", "subscription list"+config, "t/a")
		s.fails("topic get made"+config, "made")
		s.fails("group get g"+config, `"g"`)
	}
	check(" --config " + configFile(t, "dry-run: true"))
	s.refusesUsage("subscription delete t/a --config "+configFile(t, "subscription: {dry-run: true}"), "has no dry run")
	t.Setenv("TAPEDECK_DRY_RUN", "true")
	check("")
	t.Setenv("TAPEDECK_DRY_RUN", "false")
	s.matches("sub t/a --format payload --config "+configFile(t, "dry-run: true"), "^x\n")
}

func TestADefaultThatAFlagDoesNotReadIsReported(t *testing.T) {
	s := singleNode(t)
	s.ok("", "topic create t --replicas 1")
	apply := "apply -f " + configFile(t, "topics: []")
	s.refusesUsage(apply+" --config "+configFile(t, "prune-except: a"), "put it under apply")
	s.ok("", apply+" --config "+configFile(t, "apply: {keep-undeclared: true}"))
	// Another command reads this key.
	const tail = "tail t --stop-at-end --from earliest"
	s.ok("", tail+" --config "+configFile(t, "max: 1"), "the top-level max does not apply to tail")

	t.Setenv("TAPEDECK_MAX", "1")
	s.ok("", tail, "TAPEDECK_MAX does not apply to tail")
	t.Setenv("TAPEDECK_KEEP_UNDECLARED", "true")
	s.refusesUsage(apply, "TAPEDECK_KEEP_UNDECLARED")
	s.ok("", apply+" --keep-undeclared")
}
