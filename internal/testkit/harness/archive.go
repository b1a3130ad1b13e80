package harness

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
)

const (
	ArchiveTopic        = "archive"
	ArchiveMessageBytes = 1 << 10
)

// Archive is a cluster with a real S3 server and a topic in which partition and offset
// determine each payload, so that any read can be checked byte by byte.
type Archive struct {
	*Stage
	Cluster    *Cluster
	S3         *s3test.Server
	Client     *client.Client
	Partitions uint32
	End        uint64        // of every partition
	Timeout    time.Duration // of a step; it only detects hangs
	Err        error         // of the step that failed
}

// NewArchive starts the S3 server, but not yet the nodes. A step may take two minutes and
// the time for so many bytes on a very slow machine.
func (s *Stage) NewArchive(nodes int, partitions uint32, bytes int64) (_ *Archive, err error) {
	s3test.Configure(func(name, value string) { _ = os.Setenv(name, value) })
	a := &Archive{Stage: s, Partitions: partitions, Timeout: 2*time.Minute + time.Duration(bytes>>22)*time.Second,
		S3: &s3test.Server{Dir: filepath.Join(s.Dir, "s3"),
			Prepare: func(cmd *exec.Cmd) { cmd.SysProcAttr = ChildAttributes() }}}
	if a.S3.Binary, err = s3test.Install("."); err != nil {
		return nil, err
	}
	free, err := ports.Reserve(1)
	if err != nil {
		return nil, err
	}
	a.S3.Address = free[0]
	s.Defer(a.S3.Stop)
	if err := a.S3.Start(); err != nil {
		return nil, err
	}
	a.Cluster, err = s.NewCluster(nodes)
	return a, err
}

// Step runs a step of a procedure, unless an earlier one has failed.
func (a *Archive) Step(ctx context.Context, name string, run func(context.Context) error) {
	if a.Err != nil {
		return
	}
	a.Say("%s", name)
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	if err := errors.Join(run(ctx), a.Cluster.Dead()); err != nil {
		a.Err = fmt.Errorf("%s: %w", name, err)
	}
}

// Restart kills and starts all nodes, which empties their caches, and makes a new client.
func (a *Archive) Restart(ctx context.Context) (err error) {
	a.Cluster.Stop()
	if a.Client, err = client.New(a.Cluster.Security.LoadConfig(a.Cluster.Addresses()...)); err != nil {
		return err
	}
	a.Defer(a.Client.Close)
	return a.Cluster.Start(ctx)
}

func ArchivePayload(partition uint32, offset uint64) []byte {
	payload, random := make([]byte, 0, ArchiveMessageBytes), rand.NewPCG(uint64(partition), offset)
	for len(payload) < ArchiveMessageBytes {
		payload = binary.LittleEndian.AppendUint64(payload, random.Uint64())
	}
	return payload
}

func CheckPayload(m *client.Message) error {
	if !bytes.Equal(m.Payload, ArchivePayload(m.Partition, m.Offset)) {
		return fmt.Errorf("partition %d, offset %d: the payload differs", m.Partition, m.Offset)
	}
	return nil
}

// Publish appends count messages to every partition.
func (a *Archive) Publish(ctx context.Context, count uint64) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	p, err := a.Client.NewProducer(ctx, ArchiveTopic, client.WithDeliveryTimeout(a.Timeout))
	if err != nil {
		return err
	}
	for offset := a.End; offset < a.End+count && ctx.Err() == nil; offset++ {
		for partition := range a.Partitions {
			m := &client.Message{Payload: ArchivePayload(partition, offset)}
			if err := p.PublishTo(ctx, partition, m, func(r client.Result, err error) {
				if err != nil || r.Offset != offset {
					fail(errors.Join(fmt.Errorf("message %d of partition %d: %+v", offset, partition, r), err))
				}
			}); err != nil {
				fail(err)
			}
		}
	}
	a.End += count
	return errors.Join(p.Close(ctx), context.Cause(ctx))
}

// AwaitTiering waits until every partition has a leader and satisfies ok.
func (a *Archive) AwaitTiering(ctx context.Context, ok func(*tapedeckv1.PartitionTiering) bool) error {
	return a.Cluster.Await(ctx, a.Timeout, func(ctx context.Context) error {
		t, err := a.Client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: ArchiveTopic})
		for _, p := range t.GetPartitions() {
			if p.GetTiering() == nil || !ok(p.GetTiering()) {
				return fmt.Errorf("still waiting for %v", p)
			}
		}
		return err
	})
}

func (a *Archive) AwaitEviction(ctx context.Context) error {
	return a.AwaitTiering(ctx, func(t *tapedeckv1.PartitionTiering) bool {
		return t.GetLocalStart() == a.End && t.GetError() == ""
	})
}

// Leader returns the leader of partition 0.
func (a *Archive) Leader(ctx context.Context) (n *Node, err error) {
	err = a.Cluster.Await(ctx, a.Timeout, func(ctx context.Context) error {
		t, err := a.Client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: ArchiveTopic})
		if err != nil {
			return err
		}
		if n = a.Cluster.Node(t.GetPartitions()[0].GetLeader()); n == nil {
			return errors.New("partition 0 has no leader")
		}
		return nil
	})
	return n, err
}

func (a *Archive) Seek(ctx context.Context, subscription string, to time.Time) error {
	_, err := a.Client.Seek(ctx, &tapedeckv1.SeekRequest{Subscription: subscription,
		Target: &tapedeckv1.SeekRequest_Time{Time: timestamppb.New(to)}})
	return err
}

// Consume expects exactly every step-th offset in [from, to) from each partition, in order. Redeliveries are
// allowed. A message is acknowledged unless handle nacks it.
func (a *Archive) Consume(ctx context.Context, subscription string, from, to, step uint64,
	handle func(*client.Message) error, options ...client.SubscriberOption) error {
	s, err := a.Client.Subscribe(ctx, subscription, options...)
	if err != nil {
		return err
	}
	next := slices.Repeat([]uint64{from}, int(a.Partitions))
	for m, err := range s.Messages(ctx) {
		if err != nil {
			return err
		}
		if m.Offset < from || m.Offset > next[m.Partition] || m.Offset%step != 0 {
			return fmt.Errorf("%s, partition %d: got offset %d, want %d", subscription, m.Partition, m.Offset,
				next[m.Partition])
		}
		if err := handle(m); err != nil {
			return err
		}
		if next[m.Partition] = max(next[m.Partition], m.Offset+step); slices.Min(next) >= to {
			m.Ack()
			return nil
		}
	}
	return fmt.Errorf("%s stopped at offsets %v of %d: %w", subscription, next, to, ctx.Err())
}
