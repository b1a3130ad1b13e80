package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/disk/objectstore/s3store"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	benchRounds  = 3
	requestDelay = 30 * time.Millisecond
	fetchBytes   = 4 << 20
	// The plain download uses this many parallel ranged requests of this size.
	downloadWorkers   = 10
	downloadPartBytes = 8 << 20
)

// tieringBench measures replay from an object store: incompressible 1 KiB messages in one partition with one replica.
// Caches start empty, a TCP proxy adds the delays, and each rate is the median of three.
// The three readers take turns on uncached fifths of the data, and the proxy counts the GETs of seeks.
type tieringBench struct {
	*harness.Archive
	tenth          uint64         // messages
	starts         []time.Time    // just before each tenth was published
	url            string         // of the store that the nodes use
	proxy          *harness.Proxy // in that URL; nil: none
	owner          *harness.Node  // has the only replica
	direct         *client.Client
	rates, results strings.Builder // rows of the two tables
}

// benchTiering runs in place of the workloads if --tiering is set.
func benchTiering(ctx context.Context, s *harness.Stage, total int64, only string) error {
	if total < 1<<30 {
		return errors.New("--tiering must be at least 1; with less data, the replays would hit the node's cache")
	}
	selected, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("--only: %w", err)
	}
	defer s.Close()
	debug.SetGCPercent(800) // the client's heap is so small that every response would start a collection
	a, err := s.NewArchive(nodeCount, 1, total)
	if err != nil {
		return err
	}
	b := &tieringBench{Archive: a, tenth: uint64(total/harness.ArchiveMessageBytes/10) + 1}
	step := func(name string, f func(context.Context) error) {
		if selected.MatchString(name) {
			b.Step(ctx, name, f)
		}
	}
	compare := func(name string, delay time.Duration, rate int64) {
		step("replay: "+name, func(ctx context.Context) error { return b.compare(ctx, name, delay, rate) })
	}
	b.Step(ctx, "start without a store", b.Restart)
	b.Step(ctx, "publish "+harness.Size(total), b.fill)
	step("replay: local disk", b.measureLocal)
	step("live subscriber: local disk", func(ctx context.Context) error { return b.measureLive(ctx, "segment files") })
	step("upload and evict", b.measureUpload)
	step("time seeks", b.measureSeeks)
	compare("Loopback", 0, 0)
	compare("30 ms per request", requestDelay, 0)
	compare("30 ms per request, 2 Gbit/s", requestDelay, 250e6)
	step("memory", func(ctx context.Context) error { return b.measureMemory(ctx) })
	step("memory with a limit", func(ctx context.Context) error { return b.measureMemory(ctx, "--memory", "512MiB") })
	step("live subscriber: store", func(ctx context.Context) error {
		if err := b.useStore(ctx, 0, 0); err != nil {
			return err
		}
		return b.measureLive(ctx, "the store")
	})
	if b.Err != nil {
		return b.Err
	}
	fmt.Printf("\n%s of 1 KiB messages in one partition; %d cores, %s.\n\n", harness.Size(total), runtime.NumCPU(),
		runtime.Version())
	fmt.Printf("| Store | Plain download, MB/s | Fetch, MB/s | Ratio | Subscriber, MB/s | Ratio |\n"+
		"| --- | --- | --- | --- | --- | --- |\n%s\n| Measurement | Result |\n| --- | --- |\n%s", &b.rates, &b.results)
	return nil
}

func (b *tieringBench) result(name, format string, args ...any) {
	fmt.Fprintf(&b.results, "| %s | %s |\n", name, fmt.Sprintf(format, args...))
}

// rate converts the time for some tenths of the data to MB/s.
func (b *tieringBench) rate(tenths uint64, d time.Duration) float64 {
	return float64(tenths*b.tenth*harness.ArchiveMessageBytes) / 1e6 / d.Seconds()
}

func (b *tieringBench) fill(ctx context.Context) error {
	err := b.Cluster.CLI().RunAll(ctx, "topic create archive --replicas 1 --local-retention 1h", "topic create live",
		"subscription create archive/replay", "subscription create live/all")
	for i := 0; i < 10 && err == nil; i++ {
		harness.Sleep(ctx, 20*time.Millisecond)
		b.starts = append(b.starts, time.Now())
		harness.Sleep(ctx, 20*time.Millisecond)
		err = b.Publish(ctx, b.tenth)
	}
	if err == nil {
		b.owner, err = b.Leader(ctx)
	}
	if err == nil {
		b.direct, err = client.New(b.Cluster.Security.LoadConfig(b.owner.Address))
	}
	return err
}

// useStore restarts the nodes with empty caches and this path to the S3 server.
func (b *tieringBench) useStore(ctx context.Context, delay time.Duration, rate int64, flags ...string) (err error) {
	b.url, b.proxy = b.S3.URL("bench"), nil
	if delay > 0 {
		if b.proxy, err = b.StartProxy(b.S3.Address, delay, rate); err != nil {
			return err
		}
		b.url = strings.Replace(b.url, b.S3.Address, b.proxy.Addr().String(), 1)
	}
	b.Cluster.Flags = append([]string{"--object-store", b.url}, flags...)
	if err := b.Restart(ctx); err != nil {
		return err
	}
	if err := b.Cluster.CLI().RunAll(ctx, "topic update archive --local-retention 1s"); err != nil {
		return err
	}
	return b.AwaitEviction(ctx)
}

// reader reads the tenths [from, to) of the data and returns the time that it took.
type reader func(ctx context.Context, from, to uint64) (time.Duration, error)

// medianRates runs the readers in turn, each on a fifth of the data. A fifth is read again only
// after all others, so it is no longer cached.
func (b *tieringBench) medianRates(ctx context.Context, readers ...reader) (rates []float64, _ error) {
	times := make([][]time.Duration, len(readers))
	for i := range benchRounds * len(readers) {
		from := uint64(i % 5 * 2)
		d, err := readers[i%len(readers)](ctx, from, from+2)
		if err != nil {
			return nil, err
		}
		times[i%len(readers)] = append(times[i%len(readers)], d)
	}
	for _, t := range times {
		rates = append(rates, b.rate(2, harness.Percentile(t, 50)))
	}
	return rates, nil
}

func (b *tieringBench) measureLocal(ctx context.Context) error {
	r, err := b.medianRates(ctx, b.fetch, b.subscribe)
	if err == nil {
		fmt.Fprintf(&b.rates, "| None (segment files) | | %.0f | | %.0f | |\n", r[0], r[1])
	}
	return err
}

func (b *tieringBench) compare(ctx context.Context, name string, delay time.Duration, rate int64) error {
	if err := b.useStore(ctx, delay, rate); err != nil {
		return err
	}
	r, err := b.medianRates(ctx, b.download, b.fetch, b.subscribe)
	if err == nil {
		fmt.Fprintf(&b.rates, "| %s | %.0f | %.0f | %.2f | %.0f | %.2f |\n", name, r[0], r[1], r[1]/r[0], r[2], r[2]/r[0])
	}
	return err
}

func (b *tieringBench) fetch(ctx context.Context, from, to uint64) (time.Duration, error) {
	began := time.Now()
	for offset := from * b.tenth; offset < to*b.tenth; {
		r, err := b.direct.Fetch(ctx, client.FetchRequest{Topic: harness.ArchiveTopic, Offset: offset, MaxBytes: fetchBytes})
		if err != nil {
			return 0, err
		}
		offset += uint64(len(r.Messages))
	}
	return time.Since(began), nil
}

func (b *tieringBench) subscribe(ctx context.Context, from, to uint64) (time.Duration, error) {
	return b.replay(ctx, from, to, func(*client.Message) error { return nil })
}

func (b *tieringBench) replay(ctx context.Context, from, to uint64, handle func(*client.Message) error,
) (time.Duration, error) {
	if err := b.Seek(ctx, "archive/replay", b.starts[from]); err != nil {
		return 0, err
	}
	began := time.Now()
	err := b.Consume(ctx, "archive/replay", from*b.tenth, to*b.tenth, 1, handle, client.WithBuffer(10_000))
	return time.Since(began), err
}

// download reads the same share of the data objects and discards it unchecked.
func (b *tieringBench) download(_ context.Context, from, to uint64) (time.Duration, error) {
	store, err := s3store.Open(b.url, downloadWorkers)
	if err != nil {
		return 0, err
	}
	defer func() { _ = store.Close() }()
	objects, err := store.List("", "", 1<<20)
	if err != nil {
		return 0, err
	}
	type part struct {
		key    string
		offset int64
	}
	var parts []part
	for _, o := range objects {
		for offset := int64(0); offset < o.Size && strings.Contains(o.Key, "/data/"); offset += downloadPartBytes {
			parts = append(parts, part{o.Key, offset})
		}
	}
	parts = parts[len(parts)*int(from)/10 : len(parts)*int(to)/10]
	var next atomic.Int64
	var workers sync.WaitGroup
	buffers := bytes.Repeat([]byte{1}, downloadWorkers*downloadPartBytes) // takes the page faults early
	errs, began := make([]error, downloadWorkers), time.Now()
	for w := range errs {
		workers.Go(func() {
			buf := buffers[w*downloadPartBytes:][:downloadPartBytes]
			for i := int(next.Add(1)); i <= len(parts) && errs[w] == nil; i = int(next.Add(1)) {
				_, errs[w] = store.Get(parts[i-1].key, parts[i-1].offset, buf)
			}
		})
	}
	workers.Wait()
	return time.Since(began), errors.Join(errs...)
}
