package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// maxStarts keeps a broken system from using up the run's time.
const maxStarts = 4

// driver is a child process that owns one cluster and its client. See workload.Serve.
type driver struct {
	command []string // the data directory is appended
	dir     string
	warmup  time.Duration // if positive, a restart is too slow to attempt

	starts int
	cmd    *exec.Cmd // nil if it is not running
	in     *json.Encoder
	out    *json.Decoder
	pids   []int
	note   string
}

// start starts the driver unless it is running, and waits for its cluster.
func (d *driver) start(ctx context.Context) error {
	if d.cmd != nil {
		return nil
	}
	if d.starts++; d.starts > maxStarts || d.starts > 1 && d.warmup > 0 {
		return errors.New("the system failed earlier")
	}
	cmd := exec.Command(d.command[0], append(slices.Clone(d.command[1:]), d.dir)...)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, os.RemoveAll(d.dir), os.MkdirAll(d.dir, 0o777)); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	d.cmd, d.in, d.out = cmd, json.NewEncoder(in), json.NewDecoder(out)
	resp, err := d.receive(ctx, 5*time.Minute+d.warmup)
	d.note = resp.Note
	return err
}

func (d *driver) call(ctx context.Context, req *workload.Request) (*bench.Result, error) {
	if err := d.start(ctx); err != nil {
		return nil, err
	}
	if err := d.in.Encode(req); err != nil {
		d.stop()
		return nil, err
	}
	resp, err := d.receive(ctx, req.Timeout()+4*time.Minute)
	if resp.Error == "" {
		return resp.Result, err
	}
	if d.warmup == 0 {
		d.stop() // the next request gets a new cluster
	}
	return nil, errors.New(resp.Error)
}

func (d *driver) receive(ctx context.Context, timeout time.Duration) (resp workload.Response, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := d.cmd
	defer context.AfterFunc(ctx, func() { killGroup(cmd) })()
	if err := d.out.Decode(&resp); err != nil {
		d.stop()
		return resp, fmt.Errorf("no response from the driver: %w", errors.Join(err, ctx.Err()))
	}
	d.pids = resp.PIDs
	return resp, nil
}

// stop kills the driver and its nodes.
func (d *driver) stop() {
	if d.cmd != nil {
		killGroup(d.cmd)
		_ = d.cmd.Wait() // it was killed
		d.cmd, d.pids = nil, nil
	}
}

func killGroup(cmd *exec.Cmd) {
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have exited
}

// runPhysical runs one round of the physical reference, which starts its own processes.
func runPhysical(ctx context.Context, binary, dir, name string, req *workload.Request) (*bench.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, req.Timeout())
	defer cancel()
	file := filepath.Join(dir, "physical.json")
	cmd := exec.CommandContext(ctx, binary, "--json", file, "--dir", dir, "--only", "^"+name+"$", "--rounds", "1",
		"--warmup", req.Warmup.String(), "--duration", req.Duration.String())
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { killGroup(cmd); return nil }
	report := &bench.Report{}
	if err := cmd.Run(); err != nil {
		return report, err
	}
	return report, readJSON(file, report)
}

func readJSON(file string, into any) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}
