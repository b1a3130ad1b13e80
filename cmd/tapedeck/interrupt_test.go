package main

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// asProgram makes the test's binary be tapedeck itself, for what only a process shows.
const asProgram = "TAPEDECK_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
	}
	// The parallel tests mostly wait. Tests that reuse a port or set a short timeout are not parallel.
	_ = flag.Set("test.parallel", "4")
	os.Exit(m.Run())
}

// program starts tapedeck as a process and gives the lines that it prints.
func program(t *testing.T, in io.Reader, args ...string) (*exec.Cmd, *bufio.Scanner, *bytes.Buffer) {
	t.Helper()
	cmd, errs := command(t, in, args...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd, bufio.NewScanner(out), errs
}

// command is tapedeck as a process, not started yet, and what it will say of errors.
func command(t *testing.T, in io.Reader, args ...string) (*exec.Cmd, *bytes.Buffer) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	errs := new(bytes.Buffer)
	cmd := exec.CommandContext(t.Context(), self, args...)
	cmd.Env = append(os.Environ(), asProgram+"=1", "TMPDIR="+t.TempDir())
	cmd.Stdin, cmd.Stderr = in, errs
	return cmd, errs
}

func TestTwoSignalsLeaveNoFolderBehind(t *testing.T) {
	cmd, out, errs := program(t, nil, "dev", "--nodes", "1", "--listen", "127.0.0.1:0")
	if !out.Scan() {
		t.Fatalf("dev does not get ready: %s", errs)
	}
	var temp string
	for _, v := range cmd.Env {
		if dir, ok := strings.CutPrefix(v, "TMPDIR="); ok {
			temp = dir
		}
	}
	made := func() []string {
		found, err := filepath.Glob(filepath.Join(temp, "tapedeck-*"))
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	if len(made()) != 1 {
		t.Fatalf("folders are %v", made())
	}
	for range 2 {
		if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	for out.Scan() {
	}
	_ = cmd.Wait() // how it ends depends on whether the first signal was enough
	if cmd.ProcessState.ExitCode() < 0 {
		t.Errorf("it was killed: %v", cmd.ProcessState)
	}
	if left := made(); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

// timeout(1) and others signal a process and its group: the subscription is left all the same.
func TestSubLeavesWhenSignalledTwice(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	s.ok("one\n", "pub orders")
	cmd, out, errs := program(t, nil, "sub", "orders/mail", "--create", "--follow", "--server", s.server)
	if !out.Scan() {
		t.Fatalf("nothing came: %s", errs)
	}
	for _, same := range []os.Signal{syscall.SIGINT, syscall.SIGINT, syscall.SIGTERM} {
		if err := cmd.Process.Signal(same); err != nil {
			t.Fatal(err)
		}
	}
	for out.Scan() {
	}
	if err := cmd.Wait(); err != nil || errs.Len() > 0 {
		t.Errorf("%v: %s", err, errs)
	}
	s.ok("", "subscription get orders/mail", "members            0")
}

func TestPubEndsWithItsFirstSignal(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	in, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer write.Close()
	defer in.Close()
	cmd, out, errs := program(t, in, "pub", "orders", "--json", "--server", s.server)
	if _, err := write.WriteString("one\n"); err != nil {
		t.Fatal(err)
	}
	if !out.Scan() {
		t.Fatalf("nothing was published: %s", errs)
	}
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	for out.Scan() {
	}
	_ = cmd.Wait()
	code := cmd.ProcessState.ExitCode()
	if code != 1 || !strings.Contains(errs.String(), "1 message published, then: interrupted") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

// TestSubLeavesWhenNobodyReads: who pipes it into head gets the rest at once with
// the next command, not after the session's timeout.
func TestSubLeavesWhenNobodyReads(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	s.ok("", "subscription create orders/mail")
	s.ok("one\n", "pub orders")
	cmd, errs := command(t, nil, "sub", "orders/mail", "--follow", "--server", s.server)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("%q %v: %s", line, err, errs)
	}
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	s.ok("two\n", "pub orders")
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code != exitNobodyReads || errs.Len() > 0 {
		t.Errorf("exit code %d: %s", code, errs)
	}
	if got := s.ok("", "subscription get orders/mail"); !strings.Contains(got, "members            0") {
		t.Errorf("it is still a member:\n%s", got)
	}
	if got := s.ok("", "sub orders/mail"); !strings.Contains(got, "two") {
		t.Errorf("what nobody read is gone: %q", got)
	}
}

func TestWhatWaitsForInputEndsWithItsContext(t *testing.T) {
	in, write := io.Pipe()
	defer write.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "IDENTITY"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	code := run(ctx, []string{"node", "rebuild", "--data", dir}, &cli.Stdio{In: in, Out: &out, Err: &out})
	if code != 1 || !strings.Contains(out.String(), "nothing was changed: interrupted") {
		t.Errorf("exit code %d: %s", code, out.String())
	}
}

func TestSignals(t *testing.T) {
	signals := make(chan os.Signal, 2)
	var did []string
	signals <- syscall.SIGTERM
	signals <- syscall.SIGINT
	heed(signals, 0, func() { did = append(did, "stop") }, func() { did = append(did, "abort") })
	if strings.Join(did, " ") != "stop abort" {
		t.Errorf("did %v", did)
	}
	did = nil
	signals <- syscall.SIGTERM
	signals <- syscall.SIGTERM // to the process and to its group: it is one signal
	close(signals)
	heed(signals, time.Hour, func() { did = append(did, "stop") }, func() { did = append(did, "abort") })
	if strings.Join(did, " ") != "stop" {
		t.Errorf("did %v", did)
	}
}
