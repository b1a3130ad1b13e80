package main

import "testing"

func TestMessageIDs(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --id-window 1h")
	s.ok("", "topic get orders", "id window", "1h")
	s.ok("", "topic update orders --id-window 2h", "id-window: 1h -> 2h")
	s.fails("topic update orders --id-window 2d", "--id-window", "1s to 24h")
	s.ok("", "apply --yes -f "+configFile(t, "topics: [{name: orders, replicas: 1, id-window: 5m}]"), "id-window")
	s.ok("", "topic get orders", "5m")

	s.ok("lamp\n", "pub orders --id a --json", `"offset":0}`)
	s.ok("lamp\n", "pub orders --id a", "1 already stored")
	s.ok(`{"id":"a","payload":"lamp"}`, "pub orders --format jsonl --json", `"offset":0,"duplicate":true`)
	s.fails("pub orders --id b --file "+configFile(t, "one\ntwo\n"), "line 2", "--id is for one message")
	s.fails("topic update orders --partitions 2", "remembers message IDs", "5m")

	// A stored message is imported as a copy.
	s.ok(`{"offset":0,"id":"a","payload":"lamp"}`, "pub orders --format jsonl --json", `"offset":1}`)
	s.ok("", "fetch orders --partition 0 --offset 1 --json", `"offset":1,"id":"a"`)
}
