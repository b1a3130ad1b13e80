package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
)

// backupDelay exceeds the interval at which cursors are saved to the store.
const backupDelay = 12 * time.Second

// tieringRun is the scenario "tiering". Instead of recording a history, it checks the offset and every
// payload byte of each delivery.
//
//  1. It publishes to three partitions, waits for eviction, seeks to a time and replays.
//  2. A filtered subscription reads evicted messages and dead-letters some.
//  3. It repeats step 1 while leaders are killed. The S3 server is down during the publish and again
//     during the replay. Nodes must restart without the store, serve local messages, and show the
//     outage in "topic get".
//  4. It deletes all data directories and restores. A consumer must resume exactly at its cursor.
type tieringRun struct {
	*harness.Archive
	outage  time.Duration
	quarter uint64    // messages per partition in a quarter of a round's data
	seekTo  time.Time // falls just before the offset quarter
	acked   time.Time // when archive/resume had acknowledged the first round
}

func (s *stage) tiering(ctx context.Context) error {
	const partitions = 3
	a, err := s.NewArchive(s.nodes, partitions, s.bytes)
	if err != nil {
		return err
	}
	a.Timeout += s.outage
	a.Cluster.Flags = []string{"--object-store", a.S3.URL("chaos"),
		"--segment-size", fmt.Sprint(min(max(s.bytes/32, 1<<20), 64<<20))}
	r := &tieringRun{Archive: a, outage: s.outage, quarter: uint64(s.bytes/harness.ArchiveMessageBytes/partitions/4) + 1}
	replay := func(ctx context.Context) error { return r.replay(ctx, harness.CheckPayload) }
	r.Step(ctx, "start the cluster", r.Restart)
	r.Step(ctx, "publish "+harness.Size(s.bytes), r.publishFirstRound)
	r.Step(ctx, "evict", r.AwaitEviction)
	r.Step(ctx, "seek to a time and replay", replay)
	r.Step(ctx, "advance a consumer's cursor", r.advanceCursor)
	r.Step(ctx, "filter and dead-letter evicted messages", r.filterAndDeadLetter)
	r.Step(ctx, "publish "+harness.Size(s.bytes)+" with leaders killed and the S3 server stopped", r.publishWithFaults)
	r.Step(ctx, "evict", r.AwaitEviction)
	r.Step(ctx, "seek to a time and replay with leaders and the S3 server killed", r.replayWithFaults)
	r.Step(ctx, "delete all data directories", r.destroy)
	r.Step(ctx, "restore, and resume the consumer", r.restore)
	r.Step(ctx, "seek to a time and replay", replay)
	r.Step(ctx, "check the logs for credentials", r.checkLogs)
	if a.Err == nil {
		s.Say("passed: %d messages, %s in the store", a.End*partitions, harness.Size(harness.FolderBytes(a.S3.Dir)))
	}
	return a.Err
}

func (r *tieringRun) publishFirstRound(ctx context.Context) error {
	if err := r.Cluster.CLI().RunAll(ctx, "topic create dead",
		fmt.Sprint("topic create archive --local-retention 2s --partitions ", r.Partitions),
		"subscription create archive/replay", "subscription create archive/resume"); err != nil {
		return err
	}
	if err := r.Publish(ctx, r.quarter); err != nil {
		return err
	}
	harness.Sleep(ctx, 50*time.Millisecond)
	r.seekTo = time.Now()
	harness.Sleep(ctx, 50*time.Millisecond)
	return r.Publish(ctx, 3*r.quarter)
}

func (r *tieringRun) replay(ctx context.Context, handle func(*client.Message) error) error {
	if err := r.Seek(ctx, "archive/replay", r.seekTo); err != nil {
		return err
	}
	return r.Consume(ctx, "archive/replay", r.quarter, r.End, 1, handle)
}

func (r *tieringRun) advanceCursor(ctx context.Context) error {
	defer func() { r.acked = time.Now() }()
	return r.Consume(ctx, "archive/resume", 0, r.End, 1, harness.CheckPayload)
}

func (r *tieringRun) filterAndDeadLetter(ctx context.Context) error {
	if err := r.Cluster.CLI().RunAll(ctx, "subscription create dead/all",
		"subscription create archive/marked --filter has(attributes.marked) --max-attempts 1 --dead-letter-topic dead",
	); err != nil {
		return err
	}
	if err := r.Consume(ctx, "archive/marked", 0, r.End, harness.MarkEvery, func(m *client.Message) error {
		if m.Offset == 0 {
			m.Nack(0)
		}
		return harness.CheckPayload(m)
	}); err != nil {
		return err
	}
	s, err := r.Client.Subscribe(ctx, "dead/all")
	if err != nil {
		return err
	}
	seen := map[int]bool{}
	for m, err := range s.Messages(ctx) {
		if err != nil {
			return err
		}
		partition, _ := strconv.Atoi(m.Attributes["tapedeck.dead-letter.partition"])
		if !bytes.Equal(m.Payload, harness.ArchivePayload(uint32(partition), 0)) {
			return fmt.Errorf("unexpected dead letter with attributes %v", m.Attributes)
		}
		if seen[partition] = true; len(seen) == int(r.Partitions) {
			return nil
		}
	}
	return fmt.Errorf("got %d of %d dead letters: %w", len(seen), r.Partitions, ctx.Err())
}

func (r *tieringRun) restartLeader(ctx context.Context) error {
	n, err := r.Leader(ctx)
	if err != nil {
		return err
	}
	r.Say("  kill and restart the leader %s", n.ID)
	n.Kill()
	return n.Start(ctx)
}

// publishWithFaults kills a leader in each quarter. The store is down for the middle two.
func (r *tieringRun) publishWithFaults(ctx context.Context) error {
	var stopped time.Time
	for i := range 4 {
		switch i {
		case 1:
			r.Say("  kill the S3 server")
			r.S3.Stop()
			stopped = time.Now()
		case 3:
			if err := r.checkOutage(ctx); err != nil {
				return err
			}
			harness.Sleep(ctx, r.outage-time.Since(stopped))
			r.Say("  start the S3 server after %s", time.Since(stopped).Round(time.Second))
			if err := r.S3.Start(); err != nil {
				return err
			}
		}
		published := make(chan error, 1)
		go func() { published <- r.Publish(ctx, r.quarter) }()
		harness.Sleep(ctx, time.Duration(r.RNG.Uint64N(r.quarter))*40*time.Microsecond) // within the time to publish
		if err := errors.Join(r.restartLeader(ctx), <-published); err != nil {
			return err
		}
	}
	return nil
}

// checkOutage expects the outage to be visible, and to affect only evicted messages.
func (r *tieringRun) checkOutage(ctx context.Context) error {
	if err := r.Restart(ctx); err != nil {
		return err
	}
	if err := r.Cluster.Await(ctx, r.Timeout, func(ctx context.Context) error {
		out, err := r.Cluster.CLI().Run(ctx, "topic get archive", "")
		if err == nil && strings.Count(out, "connection refused") < int(r.Partitions) {
			err = fmt.Errorf("topic get does not show the outage:\n%s", out)
		}
		return err
	}); err != nil {
		return err
	}
	local, err := r.Client.Fetch(ctx, client.FetchRequest{Topic: harness.ArchiveTopic, Offset: r.End - 2*r.quarter})
	if err != nil || len(local.Messages) == 0 {
		return errors.Join(errors.New("cannot read local messages during the outage"), err)
	}
	short, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err = r.Client.Fetch(short, client.FetchRequest{Topic: harness.ArchiveTopic})
	if !strings.Contains(fmt.Sprint(err), string(model.ReasonObjectStore)) {
		return errors.Join(errors.New("a read of evicted messages did not report the outage"), err)
	}
	return harness.CheckPayload(local.Messages[0])
}

func (r *tieringRun) replayWithFaults(ctx context.Context) error {
	var received uint64
	var restarted chan error
	quarter := r.quarter * uint64(r.Partitions)
	err := r.replay(ctx, func(m *client.Message) (err error) {
		switch received++; received {
		case quarter:
			r.Say("  kill the S3 server for %s", r.outage)
			r.S3.Stop()
			restarted = make(chan error, 1)
			go func() { harness.Sleep(ctx, r.outage); restarted <- r.S3.Start() }()
			err = r.restartLeader(ctx)
		case 4 * quarter:
			err = r.restartLeader(ctx)
		}
		return errors.Join(err, harness.CheckPayload(m))
	})
	if restarted != nil {
		err = errors.Join(err, <-restarted)
	}
	return err
}

func (r *tieringRun) destroy(ctx context.Context) error {
	err := r.AwaitTiering(ctx, func(t *tapedeckv1.PartitionTiering) bool { return t.GetBackupEnd() == r.End })
	if err != nil {
		return err
	}
	harness.Sleep(ctx, backupDelay-time.Since(r.acked))
	r.Cluster.Stop()
	for _, n := range r.Cluster.Nodes {
		r.Say("  %s had %s of segment files", n.ID, harness.Size(harness.FolderBytes(filepath.Join(n.Data, "segments"))))
		if err := os.RemoveAll(n.Data); err != nil {
			return err
		}
	}
	return r.Restart(ctx)
}

func (r *tieringRun) restore(ctx context.Context) error {
	report, err := r.Cluster.CLI().Run(ctx, "restore --take-ownership --from "+r.S3.URL("chaos"), "")
	if err != nil {
		return err
	}
	fmt.Print(report)
	if err := r.Publish(ctx, harness.MarkEvery); err != nil {
		return err
	}
	return r.Consume(ctx, "archive/resume", 4*r.quarter, r.End, 1, harness.CheckPayload)
}

func (r *tieringRun) checkLogs(context.Context) error {
	for _, n := range r.Cluster.Nodes {
		log, err := os.ReadFile(n.Process().Log)
		if err != nil {
			return err
		}
		if bytes.Contains(log, []byte(s3test.SecretKey)) || bytes.Contains(log, []byte(s3test.AccessKey)) {
			return fmt.Errorf("the log of %s contains a credential", n.ID)
		}
	}
	return nil
}
