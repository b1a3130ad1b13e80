//go:build integration

package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestIntegrationPubResumesWithoutALossAfterAPartitionWasDown(t *testing.T) {
	t.Parallel()
	cluster := livetest.Start(t, 3)
	s := shell{t, cluster.Addresses()[0]}
	s.ok("", "topic create t --partitions 3 --replicas 1")
	noError(t, cluster.Kill("n3"))
	out, code := s.run("", "pub", "t", "--key-separator", ":",
		"--file", inputFile(t, numbered("key%[1]d:%[1]d", 1, 30)))
	match := regexp.MustCompile(`resume from line (\d+)`).FindStringSubmatch(out)
	if code != 1 || match == nil {
		t.Fatalf("exit code %d:\n%s", code, out)
	}
	line, err := strconv.Atoi(match[1])
	noError(t, err)
	noError(t, cluster.Restart("n3"))
	s.ok(numbered("key%[1]d:%[1]d", line, 30), "pub t --key-separator :")
	stored := "\n" + s.ok("", "tail t --from earliest --stop-at-end --format payload")
	for i := 1; i <= 30; i++ {
		if !strings.Contains(stored, fmt.Sprintf("\n%d\n", i)) {
			t.Errorf("line %d is lost after a resume from line %d", i, line)
		}
	}
}
