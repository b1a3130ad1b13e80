//go:build integration

package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
)

func TestIntegrationACleanStopCompletesTheBackup(t *testing.T) {
	for _, row := range []struct {
		nodes  int
		inTurn bool
	}{{1, false}, {3, false}, {3, true}} {
		t.Run(fmt.Sprintf("%+v", row), func(t *testing.T) {
			t.Parallel()
			store := t.TempDir()
			source := startStoredCluster(t, row.nodes, store)
			source.ok("", fmt.Sprint("topic create orders --partitions 6 --replicas ", row.nodes))
			var input strings.Builder
			for i := range 1000 {
				fmt.Fprintf(&input, "k%d:%d\n", i, i)
			}
			source.ok(input.String(), "pub orders --key-separator :")
			for _, node := range source.processes {
				must(t, node.Process.Signal(syscall.SIGTERM))
				if row.inTurn {
					must(t, node.Wait())
				}
			}
			for i := 0; !row.inTurn && i < row.nodes; i++ {
				must(t, source.processes[i].Wait())
			}

			restored := startStoredCluster(t, row.nodes, store)
			restored.ok("", restored.restore(""))
			if got := len(lines(restored.ok("", "sub orders/check --create"))); got != 1000 {
				t.Errorf("%d of 1000 messages are restored", got)
			}
		})
	}
}
