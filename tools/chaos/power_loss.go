package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// imageBytes is the size of each node's sparse image, well above the default --disk-low.
const imageBytes = 2 << 30

// errSkipped is wrapped by the error of a scenario that this machine cannot run.
var errSkipped = errors.New("skipped")

// image is an ext4 file system in a file.
type image struct {
	file, dir string
	mounted   bool
}

// powerLoss cuts the power of all nodes at once, several times, under load.
//
// Each node has its own ext4 image. A loss shuts all file systems down without flushing
// (FS_IOC_SHUTDOWN), kills the nodes, mounts the images again and restarts. Every acknowledged message
// and ack must survive, and a control file that was written without fsync must be lost. This does not
// model a drive that loses its own write cache.
func (s *stage) powerLoss(ctx context.Context) error {
	c, images, err := s.newClusterOnImages(ctx, "--segment-size", "1MiB")
	if err != nil {
		return err
	}
	n, err := s.begin(ctx, c, loadConfig{queue: true})
	if err != nil {
		return err
	}
	for i := range s.losses {
		harness.Sleep(ctx, time.Duration((0.5+s.RNG.Float64())*float64(s.time)/float64(s.losses)))
		if err := cutPower(ctx, c, images, fmt.Sprint("unsynced-", i)); err != nil {
			return err
		}
		s.Say("power loss %d of %d: every node lost its unsynced control file", i+1, s.losses)
		if err := c.Start(ctx); err != nil {
			return err
		}
		if err := n.l.awaitProgress(ctx, time.Minute); err != nil {
			return err
		}
	}
	return n.end(ctx)
}

// newClusterOnImages gives each node a file system of its own.
func (s *stage) newClusterOnImages(ctx context.Context, flags ...string) (*harness.Cluster, []*image, error) {
	var images []*image
	for i := range s.nodes {
		dir := filepath.Join(s.Dir, fmt.Sprint("disk", i+1))
		m := &image{file: dir + ".img", dir: dir}
		s.Defer(m.detach) // runs after the nodes are stopped
		if err := m.create(ctx); err != nil {
			return nil, nil, fmt.Errorf("%w: it needs Linux, mkfs.ext4 and permission to mount loop devices: %w",
				errSkipped, err)
		}
		images = append(images, m)
	}
	c, err := s.NewCluster(s.nodes, flags...)
	if err != nil {
		return nil, nil, err
	}
	for i, n := range c.Nodes {
		n.Data = filepath.Join(images[i].dir, "data")
	}
	return c, images, nil
}

// cutPower discards what the nodes have not synced, kills them and mounts their images again. Each
// image also gets an unsynced control file: if that survives, the run would prove nothing.
func cutPower(ctx context.Context, c *harness.Cluster, images []*image, control string) error {
	if err := c.Dead(); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		n.Pause() // a node without power cannot react to I/O errors
	}
	content := bytes.Repeat([]byte(control), 1000)
	for _, m := range images {
		if err := os.WriteFile(filepath.Join(m.dir, control), content, 0o600); err != nil {
			return err
		}
		if err := shutDownFileSystem(m.dir); err != nil {
			return err
		}
	}
	c.Stop()
	for _, m := range images {
		if err := m.remount(ctx); err != nil {
			return err
		}
		left, err := os.ReadFile(filepath.Join(m.dir, control))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if bytes.Equal(left, content) {
			return fmt.Errorf("an unsynced file survived on %s, so the shutdown was not a power loss", m.dir)
		}
	}
	return nil
}

func (m *image) create(ctx context.Context) error {
	err := errors.Join(os.Mkdir(m.dir, 0o750), os.WriteFile(m.file, nil, 0o600), os.Truncate(m.file, imageBytes))
	if err == nil {
		err = runProgram(ctx, "mkfs.ext4", "-q", m.file)
	}
	if err != nil {
		return err
	}
	return m.mount(ctx)
}

// mount and umount finish even after an interrupt, so that mounted stays true to the facts.
func (m *image) mount(ctx context.Context) error {
	err := runProgram(context.WithoutCancel(ctx), "mount", "-t", "ext4", "-o", "loop", m.file, m.dir)
	m.mounted = err == nil
	return err
}

func (m *image) remount(ctx context.Context) error {
	if err := runProgram(context.WithoutCancel(ctx), "umount", m.dir); err != nil {
		return err
	}
	return m.mount(ctx)
}

// detach unmounts the image even if it is in use. That also releases its loop device.
func (m *image) detach() {
	if !m.mounted {
		return
	}
	if err := runProgram(context.Background(), "umount", "--lazy", m.dir); err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
	}
}

func runProgram(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr = harness.ChildAttributes()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, bytes.TrimSpace(out))
	}
	return nil
}
