//go:build integration

package main

import (
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

func unusedAddresses(t *testing.T, count int) []string {
	addresses, err := ports.Reserve(count)
	if err != nil {
		t.Fatal(err)
	}
	return addresses
}

// serveBinary runs a node from a binary in bin/ and returns a function that kills it.
func serveBinary(t *testing.T, binary, id, listen, peers string, flags ...string) (kill func()) {
	t.Helper()
	args := []string{"serve", "--id", id, "--listen", listen, "--peers", peers, "--data", t.TempDir()}
	cmd := exec.Command("../../bin/"+binary, append(args, flags...)...)
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; run make test-integration", err)
	}
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	t.Cleanup(kill)
	return kill
}

func TestIntegrationIdentityAcrossReleases(t *testing.T) {
	binaries := []string{"tapedeck", "tapedeck-v7"}
	for _, right := range binaries {
		for _, wrong := range binaries {
			t.Run("right="+right+",wrong="+wrong, func(t *testing.T) {
				addresses := unusedAddresses(t, 2)
				remote, local := shell{t, addresses[0]}, shell{t, addresses[1]}
				start := func(binary string, s shell) func() {
					kill := serveBinary(t, binary, "n1", s.server, "n1="+local.server)
					s.ok("", "cluster wait")
					return kill
				}
				killRemote, killLocal := start(right, remote), start(wrong, local)
				checkMessagesStayRemote(t, remote, local)
				killRemote()
				killLocal()

				kill := start(right, local)
				checkClientRejectsReplacement(t, client.Config{Addresses: []string{local.server}}, func() {
					kill()
					start(wrong, local)
				})
			})
		}
	}
}

func TestIntegrationIdentityInAMixedCluster(t *testing.T) {
	addresses := unusedAddresses(t, 3)
	peers := fmt.Sprintf("n1=%s,n2=%s,n3=%s", addresses[0], addresses[1], addresses[2])
	advertised := strings.Replace(addresses[0], "127.0.0.1", "localhost", 1)
	killN1 := serveBinary(t, "tapedeck", "n1", addresses[0], peers, "--advertise", advertised)
	serveBinary(t, "tapedeck-v7", "n2", addresses[1], peers)
	killN3 := serveBinary(t, "tapedeck-v7", "n3", addresses[2], peers)
	current, old := shell{t, addresses[0]}, shell{t, addresses[1]}

	current.ok("", "cluster wait --no-direct", "complete: 3 nodes")
	current.ok("", "cluster status", advertised)
	old.ok("", "cluster wait", "complete: 3 nodes")
	old.ok("", "cluster wait --no-direct", "complete: 3 nodes")
	old.ok("", "topic create orders --cluster-id "+current.ok("", "cluster id"))
	old.fails("topic list --cluster-id 0123456789abcdef", client.ReasonWrongCluster)

	killN3()
	current.fails("cluster wait --no-direct --within 3s", "no response from n3")
	killN1()
	old.ok("", "cluster status --timeout 3s", "NOT REACHABLE") // the identity check needs no quorum
}
