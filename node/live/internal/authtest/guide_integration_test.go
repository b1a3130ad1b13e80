//go:build integration

package authtest

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const root = "../../../.."

// shell starts a shell in the current directory. The returned function runs a script in it and checks
// that the output contains the script's comment lines, in order.
func shell(t *testing.T, path string) func(script string) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	sh := exec.CommandContext(ctx, "sh", "-e")
	sh.Env = []string{"PATH=" + path}
	sh.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	sh.Cancel = func() error { return syscall.Kill(-sh.Process.Pid, syscall.SIGKILL) } // includes the nodes
	in, out := must(sh.StdinPipe()), bufio.NewReader(must(sh.StdoutPipe()))
	sh.Stderr = sh.Stdout
	check(t, sh.Start(), success)
	t.Cleanup(func() {
		_ = sh.Cancel()
		cancel()
		_ = sh.Wait()
	})
	return func(script string) {
		t.Helper()
		must(fmt.Fprintf(in, "{\n%s\n} </dev/null; printf '\\0'\n", script))
		output, err := out.ReadString(0)
		rest, ok := output, err == nil
		for line := range strings.Lines(script) {
			if want, isComment := strings.CutPrefix(strings.TrimSpace(line), "# "); isComment && ok {
				_, rest, ok = strings.Cut(rest, want)
			}
		}
		if !ok {
			t.Fatalf("%s\nprinted:\n%s", script, strings.TrimSuffix(output, "\x00"))
		}
	}
}

// withFreePorts replaces the guide's ports and returns the first address.
func withFreePorts(guide string) (text, address string) {
	for _, port := range []string{":7072", ":7071", ":7070"} {
		address = must(ports.Reserve(1))[0]
		guide = strings.ReplaceAll(guide, port, strings.TrimPrefix(address, "127.0.0.1"))
	}
	return guide, address
}

// TestIntegrationSecurityGuide runs the code blocks of the docs against three node processes.
func TestIntegrationSecurityGuide(t *testing.T) {
	grpcurl := strings.TrimSpace(string(must(exec.Command("sh", "testdata/setup-integration.sh").Output())))
	path := must(filepath.Abs(root+"/bin")) + ":" + grpcurl + ":" + os.Getenv("PATH")
	guide, address := withFreePorts(string(must(os.ReadFile(root + "/docs/operations/security.md"))))
	t.Chdir(t.TempDir())
	run := shell(t, path)
	for _, block := range regexp.MustCompile("(?s)```(sh|go)\n(.*?)```").FindAllStringSubmatch(guide, -1) {
		if block[1] == "sh" {
			run(block[2])
			continue
		}
		c := must(client.New(client.Config{
			Addresses: []string{address}, TLSFiles: client.TLSFiles{CA: "certs/ca.crt"}, TokenFile: "shop.token",
		}))
		producer := must(c.NewProducer(t.Context(), "orders"))
		must(producer.Publish(t.Context(), &client.Message{Payload: []byte("from Go")}))
		check(t, producer.Close(t.Context()), success)
		check(t, errorOf(c.Fetch(t.Context(), client.FetchRequest{Topic: "orders"})), denied)
		c.Close()
	}
	run(`tapedeck fetch orders
		# from Go
		tapedeck quota set shop --consume-rate 1KiB
		# 10.0 MiB/s  1.0 KiB/s  100
		tapedeck acl revoke shop consume,publish 'orders*' || echo failed
		# revoked: shop publish orders*
		# does not exist
		# failed`)
	run(redrive)
	run(throttledTransfer)
}

const redrive = `
	tapedeck topic create dead
	tapedeck subscription create orders/flaky --max-attempts 1 --dead-letter-topic dead
	post() {
		curl -fs --cacert certs/ca.crt -H "Authorization: Bearer $(cat admin.token)" \
			-H 'content-type: application/json' $TAPEDECK_SERVER/v1/$1 -d "$2"
	}
	generation=$(post subscriptions/orders/flaky/pull '{"member":"m","wait":"9s"}' | grep -o '"generation":"[0-9]*"')
	post subscriptions/orders/flaky/nack '{"member":"m","offsets":[{"offsets":[0]}],'$generation'}'
	post topics/dead/fetch '{"wait":"30s"}'
	# aGk=
	tapedeck token create support > support.token
	tapedeck acl grant support consume,manage dead
	tapedeck dlq redrive dead --max 1 --token-file support.token || echo failed
	# 0 messages republished, then: publish to "orders": principal "support"
	# failed
	tapedeck acl grant support publish orders
	tapedeck dlq redrive dead --max 1 --token-file support.token
	tapedeck fetch orders --offset 2 --private-copies
	# hi`

// throttledTransfer takes longer than the delivery timeout of pub.
const throttledTransfer = `
	tapedeck topic create team-a.bulk --partitions 8
	tapedeck subscription create team-a.bulk/all
	tapedeck token create team-a > team.token
	tapedeck quota set team-a --publish-rate 200KiB --consume-rate 600KiB
	seq -f %0100g 20000 > sent
	tapedeck pub team-a.bulk --token-file team.token --timeout 5s < sent
	tapedeck sub team-a.bulk/all --max 20000 --token-file team.token | cut -f3 | sort | cmp - sent`
