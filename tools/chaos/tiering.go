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
	"github.com/tapedeck/tapedeck/disk/objectstore/s3test"
)

// backupDelay exceeds the interval at which cursors are saved to the store.
const backupDelay = 12 * time.Second

// tieringRun is the scenario "tiering", which docs/internals/chaos.md describes.
type tieringRun struct {
	*archive
	quarter uint64    // messages per partition in a quarter of a round's data
	seekTo  time.Time // falls just before the offset quarter
	acked   time.Time // when archive/resume had acknowledged the first round
}

func (s *stage) tiering(ctx context.Context) error {
	const partitions = 3
	a, err := s.newArchive(ctx, partitions)
	if err != nil {
		return err
	}
	a.c.flags = []string{"--object-store", a.s3.URL("chaos"),
		"--segment-size", fmt.Sprint(min(max(s.bytes/32, 1<<20), 64<<20))}
	r := &tieringRun{archive: a, quarter: uint64(s.bytes/archiveMessageBytes/partitions/4) + 1}
	err = a.runSteps(ctx, []archiveStep{
		{"start the cluster", r.restart},
		{"publish " + size(s.bytes), r.publishFirstRound},
		{"evict", r.awaitEviction},
		{"seek to a time and replay", func(ctx context.Context) error { return r.replay(ctx, checkPayload) }},
		{"advance a consumer's cursor", r.advanceCursor},
		{"filter and dead-letter evicted messages", r.filterAndDeadLetter},
		{"publish " + size(s.bytes) + " with leaders killed and the S3 server stopped", r.publishWithFaults},
		{"evict", r.awaitEviction},
		{"seek to a time and replay with leaders and the S3 server killed", r.replayWithFaults},
		{"delete all data directories", r.destroy},
		{"restore, and resume the consumer", r.restore},
		{"seek to a time and replay", func(ctx context.Context) error { return r.replay(ctx, checkPayload) }},
		{"check the logs for credentials", r.checkLogs},
	})
	if err == nil {
		s.say("passed: %d messages, %s in the store", a.end*partitions, size(folderBytes(a.s3.Dir)))
	}
	return err
}

func (r *tieringRun) publishFirstRound(ctx context.Context) error {
	if err := r.cli().runAll(ctx, "topic create dead",
		fmt.Sprint("topic create archive --local-retention 2s --partitions ", r.partitions),
		"subscription create archive/replay", "subscription create archive/resume"); err != nil {
		return err
	}
	if err := r.publish(ctx, r.quarter); err != nil {
		return err
	}
	sleep(ctx, 50*time.Millisecond)
	r.seekTo = time.Now()
	sleep(ctx, 50*time.Millisecond)
	return r.publish(ctx, 3*r.quarter)
}

func (r *tieringRun) replay(ctx context.Context, handle func(*client.Message) error) error {
	if err := r.seek(ctx, "archive/replay", r.seekTo); err != nil {
		return err
	}
	return r.consume(ctx, "archive/replay", offsets{r.quarter, r.end, 1}, handle)
}

func (r *tieringRun) advanceCursor(ctx context.Context) error {
	defer func() { r.acked = time.Now() }()
	return r.consume(ctx, "archive/resume", offsets{0, r.end, 1}, checkPayload)
}

func (r *tieringRun) filterAndDeadLetter(ctx context.Context) error {
	if err := r.cli().runAll(ctx, "subscription create dead/all",
		"subscription create archive/marked --filter has(attributes.marked) --max-attempts 1 --dead-letter-topic dead",
	); err != nil {
		return err
	}
	if err := r.consume(ctx, "archive/marked", offsets{0, r.end, markEvery}, func(m *client.Message) error {
		if m.Offset == 0 {
			m.Nack(0)
		}
		return checkPayload(m)
	}); err != nil {
		return err
	}
	s, err := r.client.Subscribe(ctx, "dead/all")
	if err != nil {
		return err
	}
	seen := map[int]bool{}
	for m, err := range s.Messages(ctx) {
		if err != nil {
			return err
		}
		partition, _ := strconv.Atoi(m.Attributes["tapedeck.dead-letter.partition"])
		if !bytes.Equal(m.Payload, archivePayload(uint32(partition), 0)) {
			return fmt.Errorf("unexpected dead letter with attributes %v", m.Attributes)
		}
		if seen[partition] = true; len(seen) == int(r.partitions) {
			return nil
		}
	}
	return fmt.Errorf("got %d of %d dead letters: %w", len(seen), r.partitions, ctx.Err())
}

func (r *tieringRun) restartLeader(ctx context.Context) error {
	n, err := r.leader(ctx)
	if err != nil {
		return err
	}
	r.say("  kill and restart the leader %s", n.id)
	n.kill()
	return n.start(ctx)
}

// publishWithFaults kills a leader in each quarter. The store is down for the middle two.
func (r *tieringRun) publishWithFaults(ctx context.Context) error {
	var stopped time.Time
	for i := range 4 {
		switch i {
		case 1:
			r.say("  kill the S3 server")
			r.s3.Stop()
			stopped = time.Now()
		case 3:
			if err := r.checkOutage(ctx); err != nil {
				return err
			}
			sleep(ctx, r.outage-time.Since(stopped))
			r.say("  start the S3 server after %s", time.Since(stopped).Round(time.Second))
			if err := r.s3.Start(); err != nil {
				return err
			}
		}
		published := make(chan error, 1)
		go func() { published <- r.publish(ctx, r.quarter) }()
		sleep(ctx, time.Duration(r.rng.Uint64N(r.quarter))*40*time.Microsecond) // within the time to publish
		if err := errors.Join(r.restartLeader(ctx), <-published); err != nil {
			return err
		}
	}
	return nil
}

// checkOutage expects the outage to be visible, and to affect only evicted messages.
func (r *tieringRun) checkOutage(ctx context.Context) error {
	if err := r.restart(ctx); err != nil {
		return err
	}
	if err := r.await(ctx, func() error {
		out, err := r.cli().run(ctx, "topic get archive", "")
		if err == nil && strings.Count(out, "connection refused") < int(r.partitions) {
			err = fmt.Errorf("topic get does not show the outage:\n%s", out)
		}
		return err
	}); err != nil {
		return err
	}
	local, err := r.client.Fetch(ctx, client.FetchRequest{Topic: archiveTopic, Offset: r.end - 2*r.quarter})
	if err != nil || len(local.Messages) == 0 {
		return errors.Join(errors.New("cannot read local messages during the outage"), err)
	}
	short, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if _, err := r.client.Fetch(short, client.FetchRequest{Topic: archiveTopic}); !strings.Contains(fmt.Sprint(err),
		string(model.ReasonObjectStore)) {
		return errors.Join(errors.New("a read of evicted messages did not report the outage"), err)
	}
	return checkPayload(local.Messages[0])
}

func (r *tieringRun) replayWithFaults(ctx context.Context) error {
	var received uint64
	var restarted chan error
	quarter := r.quarter * uint64(r.partitions)
	err := r.replay(ctx, func(m *client.Message) (err error) {
		switch received++; received {
		case quarter:
			r.say("  kill the S3 server for %s", r.outage)
			r.s3.Stop()
			restarted = make(chan error, 1)
			go func() { sleep(ctx, r.outage); restarted <- r.s3.Start() }()
			err = r.restartLeader(ctx)
		case 4 * quarter:
			err = r.restartLeader(ctx)
		}
		return errors.Join(err, checkPayload(m))
	})
	if restarted != nil {
		err = errors.Join(err, <-restarted)
	}
	return err
}

func (r *tieringRun) destroy(ctx context.Context) error {
	err := r.awaitTiering(ctx, func(t *tapedeckv1.PartitionTiering) bool { return t.GetBackupEnd() == r.end })
	if err != nil {
		return err
	}
	sleep(ctx, backupDelay-time.Since(r.acked))
	r.c.stop()
	for _, n := range r.c.nodes {
		r.say("  %s had %s of segment files", n.id, size(folderBytes(filepath.Join(n.data, "segments"))))
		if err := os.RemoveAll(n.data); err != nil {
			return err
		}
	}
	return r.restart(ctx)
}

func (r *tieringRun) restore(ctx context.Context) error {
	report, err := r.cli().run(ctx, "restore --take-ownership --from "+r.s3.URL("chaos"), "")
	if err != nil {
		return err
	}
	fmt.Print(report)
	if err := r.publish(ctx, markEvery); err != nil {
		return err
	}
	return r.consume(ctx, "archive/resume", offsets{4 * r.quarter, r.end, 1}, checkPayload)
}

func (r *tieringRun) checkLogs(context.Context) error {
	for _, n := range r.c.nodes {
		log, err := os.ReadFile(n.process().log)
		if err != nil {
			return err
		}
		if bytes.Contains(log, []byte(s3test.SecretKey)) || bytes.Contains(log, []byte(s3test.AccessKey)) {
			return fmt.Errorf("the log of %s contains a credential", n.id)
		}
	}
	return nil
}
