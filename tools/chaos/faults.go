package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// wholePatience is how long a rebuilt node may take to be whole again.
const wholePatience = 3 * time.Minute

// nemesis breaks a cluster and heals it, one fault at a time.
type nemesis struct {
	*stage
	l    *load
	c    *harness.Cluster
	full *harness.Node // the node on a small file system; nil: none

	kinds  []fault
	counts map[string]int
}

// fault is one thing that may happen. It leaves the cluster as it found it:
// every node running; what is still being copied is waited for.
type fault struct {
	name   string
	weight int
	do     func(n *nemesis, ctx context.Context) error
}

var faults = []fault{
	{"kill", 30, (*nemesis).killOne},
	{"pause", 15, (*nemesis).pauseOne},
	{"restart", 12, (*nemesis).restartOne},
	{"kill all", 5, (*nemesis).killAll},
	{"wipe", 8, (*nemesis).wipeOne},
	{"flip", 10, (*nemesis).flipOne},
	{"segment", 15, (*nemesis).damageSegment},
	{"full", 8, (*nemesis).fillOne},
}

// run makes faults until ctx ends, and ends with all healed.
func (n *nemesis) run(ctx context.Context) error {
	total := 0
	for _, f := range n.kinds {
		total += f.weight
	}
	if total == 0 {
		return errors.New("-faults contains no known fault kind")
	}
	for harness.Sleep(ctx, 500*time.Millisecond+time.Duration(n.RNG.Int64N(int64(2500*time.Millisecond)))) {
		at := n.RNG.IntN(total)
		k := 0
		for ; at >= n.kinds[k].weight; k++ {
			at -= n.kinds[k].weight
		}
		f := n.kinds[k]
		if f.name == "full" && n.full == nil {
			continue
		}
		n.counts[f.name]++
		// What has begun is healed even when the time is up.
		if err := f.do(n, context.WithoutCancel(ctx)); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		if err := n.c.Dead(); err != nil {
			return err
		}
	}
	return nil
}

func (n *nemesis) pick() *harness.Node { return n.c.Nodes[n.RNG.IntN(len(n.c.Nodes))] }

// between draws a time.
func (n *nemesis) between(from, to time.Duration) time.Duration {
	return from + time.Duration(n.RNG.Int64N(int64(to-from)))
}

func (n *nemesis) killOne(ctx context.Context) error {
	x := n.pick()
	for range 3 { // leaders are more interesting
		if len(n.c.LedBy(ctx, topicName, x.ID)) > 0 {
			break
		}
		x = n.pick()
	}
	n.Say("kill -9 %s", x.ID)
	x.Kill()
	// Back at once, or only after the others have gone on without it.
	down := n.between(0, 200*time.Millisecond)
	if n.RNG.IntN(3) > 0 {
		down = n.between(2*time.Second, 6*time.Second)
	}
	harness.Sleep(ctx, down)
	return n.restore(ctx, x)
}

// restore starts a node and waits until every partition takes publishes.
func (n *nemesis) restore(ctx context.Context, x *harness.Node) error {
	began := time.Now()
	if err := x.Start(ctx); err != nil {
		return err
	}
	ready := time.Since(began)
	if err := n.l.awaitProgress(ctx, time.Minute); err != nil {
		return err
	}
	n.Say("%s restarted: ready after %d ms, all partitions accept publishes after %d ms", x.ID,
		ready.Milliseconds(), time.Since(began).Milliseconds())
	return nil
}

func (n *nemesis) killAll(ctx context.Context) error {
	n.Say("kill -9 all nodes")
	n.c.Stop()
	if err := n.c.Launch(ctx); err != nil {
		return err
	}
	return n.l.awaitProgress(ctx, time.Minute)
}

func (n *nemesis) pauseOne(ctx context.Context) error {
	x := n.pick()
	d := n.between(100*time.Millisecond, 8*time.Second)
	n.Say("stop %s for %v (SIGSTOP)", x.ID, d.Round(time.Millisecond))
	x.Pause()
	harness.Sleep(ctx, d)
	x.Resume()
	return nil
}

func (n *nemesis) restartOne(ctx context.Context) error {
	x := n.pick()
	n.Say("restart %s (SIGTERM)", x.ID)
	if err := x.Stop(); err != nil {
		return err
	}
	harness.Sleep(ctx, n.between(0, time.Second))
	return x.Start(ctx)
}

// wipeOne removes everything a node has. Nothing else may be broken then and
// until it is whole: it is the one lost machine that three replicas survive.
func (n *nemesis) wipeOne(ctx context.Context) error {
	if err := n.c.AwaitWhole(ctx, wholePatience, nil); err != nil {
		return err
	}
	return n.rebuildOne(ctx, n.pick())
}

// rebuildOne kills a node, removes its data, starts it and waits until it is whole.
func (n *nemesis) rebuildOne(ctx context.Context, x *harness.Node) error {
	return n.replace(ctx, x, func() error {
		x.Kill()
		n.Say("rm -r the data of %s", x.ID)
		harness.Sleep(ctx, n.between(0, 2*time.Second))
		return x.Wipe()
	})
}

// replace calls lose, which leaves a node stopped and without data, starts the node and waits until it is whole.
func (n *nemesis) replace(ctx context.Context, x *harness.Node, lose func() error) error {
	before, err := n.c.Describe(ctx)
	if err != nil {
		return err
	}
	if err := lose(); err != nil {
		return err
	}
	if err := x.Start(ctx); err != nil {
		return err
	}
	if err := x.RemoveAside(); err != nil { // a small disk has no room for the old and the new
		return err
	}
	return n.c.AwaitWhole(ctx, wholePatience, map[string]harness.Identity{x.ID: harness.IdentityOf(before, x.ID)})
}

// spareTail is how much of the journal's end is left alone by flips: the last
// write before the end has no later witness, and whether its damage is seen is
// chance.
const spareTail = 256 << 10

// flipOne flips a bit in a file of a stopped node. The node either refuses to
// start, or serves without ever giving wrong data; in the end its data is
// removed and it is rebuilt, since a damaged copy counts as a lost one.
func (n *nemesis) flipOne(ctx context.Context) error {
	if err := n.c.AwaitWhole(ctx, wholePatience, nil); err != nil {
		return err
	}
	x := n.pick()
	return n.replace(ctx, x, func() error { return n.flipAndDiscard(ctx, x) })
}

func (n *nemesis) flipAndDiscard(ctx context.Context, x *harness.Node) error {
	if err := x.Stop(); err != nil {
		return err
	}
	where, err := flipIn(x.Data, n.RNG)
	if err != nil {
		return err
	}
	if err := x.Launch(); err != nil {
		return err
	}
	if err := x.AwaitReady(ctx); err != nil {
		p := x.Down()
		if p.Alive() {
			p.Kill()
			return fmt.Errorf("after a flipped bit in %s %s neither refuses nor serves: %w", where, x.ID, err)
		}
		n.counts["flip refused"]++
		n.Say("flipped a bit in %s of %s: it refuses to start", where, x.ID)
		return n.setAside(ctx, x, p)
	}
	n.Say("flipped a bit in %s of %s: it starts", where, x.ID)
	harness.Sleep(ctx, n.between(time.Second, 3*time.Second))
	x.Kill()
	return x.Wipe()
}

// setAside does what a node that refused its folder says is to be done. What was
// set aside is there still when the node starts again.
func (n *nemesis) setAside(ctx context.Context, x *harness.Node, p *harness.Process) error {
	if !strings.Contains(p.LastWords(), "tapedeck node rebuild --data "+x.Data) {
		return fmt.Errorf("%s refuses to start without recovery advice: %s", x.ID, p.LastWords())
	}
	out, err := harness.NewCLI(n.c.Bin).Run(ctx, "node rebuild --yes --data "+x.Data, "")
	if err != nil {
		return err
	}
	if aside, err := x.Aside(); err != nil || len(aside) == 0 {
		return fmt.Errorf("node rebuild set nothing of %s aside: %s", x.ID, out)
	}
	return nil
}

// idle says that a file has no content that counts.
func idle(name string) bool {
	return strings.HasSuffix(name, "LOCK") || strings.HasSuffix(name, "RESERVE") || strings.Contains(name, "/spare/")
}

// flipIn flips one bit of one file below a data folder and says where.
func flipIn(dir string, rng *rand.Rand) (where string, err error) {
	type candidate struct {
		name string
		size int64
	}
	var files []candidate
	err = filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		files = append(files, candidate{name, info.Size()})
		return nil
	})
	if err != nil {
		return "", err
	}
	var last string
	for _, f := range files {
		if strings.Contains(f.name, "journal") && !idle(f.name) {
			last = f.name // names sort by age
		}
	}
	for i := range files {
		if files[i].name == last {
			files[i].size -= spareTail
		}
	}
	files = slices.DeleteFunc(files, func(f candidate) bool { return f.size <= 0 || idle(f.name) })
	if len(files) == 0 {
		return "no file at all", nil
	}
	f := files[rng.IntN(len(files))]
	at, bit := rng.Int64N(f.size), rng.IntN(8)
	file, err := os.OpenFile(f.name, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer file.Close()
	var b [1]byte
	if _, err := file.ReadAt(b[:], at); err != nil {
		return "", err
	}
	b[0] ^= 1 << bit
	if _, err := file.WriteAt(b[:], at); err != nil {
		return "", err
	}
	rel, _ := filepath.Rel(dir, f.name)
	return fmt.Sprintf("%s at %d bit %d", rel, at, bit), file.Close()
}

// lowRoom is what a filled disk has left at least: less than the mark at which a
// node counts as full, and enough for what others have it write until it looks
// at its disk again and lets go of its reserve. A disk that somebody else fills
// to the last byte at once ends the node, with a clear message.
const lowRoom = 20 << 20

// fillOne leaves the node on the small file system without room for a while.
func (n *nemesis) fillOne(ctx context.Context) error {
	ballast := filepath.Join(filepath.Dir(n.full.Data), "ballast")
	free := freeBytes(filepath.Dir(n.full.Data))
	n.Say("fill the disk of %s, which has %s left", n.full.ID, harness.Size(free))
	if err := fill(ballast, free-lowRoom-n.RNG.Int64N(lowRoom)); err != nil {
		return err
	}
	harness.Sleep(ctx, n.between(3*time.Second, 6*time.Second))
	if err := os.Remove(ballast); err != nil {
		return err
	}
	return n.l.awaitProgress(ctx, time.Minute)
}

// fill makes a file of so many bytes.
func fill(name string, bytes int64) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	zeros := make([]byte, 1<<20)
	for left := bytes; left > 0; left -= int64(len(zeros)) {
		if _, err := f.Write(zeros[:min(left, int64(len(zeros)))]); err != nil {
			return nil // full is what was wanted
		}
	}
	return nil
}
