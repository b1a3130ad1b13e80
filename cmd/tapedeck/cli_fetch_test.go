package main

import "testing"

func TestFetchExplainsItsDefaults(t *testing.T) {
	n := startDeletingNode(t)
	n.ok("", "topic create one --replicas 1")
	n.ok("a\nb\nc\n", "pub one")
	n.matches("fetch one", "^0/0\t\ta\n0/1\t\tb\n0/2\t\tc\n$")

	n.deleteRecords("one", 2)
	n.ok("", "fetch one", "0/2\t\tc\n", "the messages below offset 2 were deleted")
	n.fails("fetch one --offset 0", "offset 0")
	n.fails("fetch one/0@0", "offset 0")

	n.ok("", "topic create three --replicas 1 --partitions 3")
	n.ok("", "fetch three", "reading only partition 0 of 3", "tapedeck tail three")
	n.matches("fetch three --partition 0", "^$")
	n.matches("fetch three --offset 0/0", "^$")
}
