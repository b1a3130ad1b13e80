package world

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/internal/testkit/callhistory"
	"github.com/tapedeck/tapedeck/node"
)

const directoryHasLog = "every replica stores the log"

// CheckDirectory reads a copy of a converged node's data directory with the offline tools and
// compares it with the final logs. Clients read from leaders and caches, so they would miss
// wrong data in a follower's files.
func (n *Node) CheckDirectory(logs []checker.FinalLog) {
	if !n.Up || n.Harm.Damaged {
		return
	}
	if err := n.CompareDirectory(n.Disk.Clone().FS(), logs); err != nil {
		n.World.Violate(directoryHasLog, "%s: %v", n.ID, err)
	}
}

// CompareDirectory returns the first difference between a copy of the node's directory and the final logs.
func (n *Node) CompareDirectory(fs disk.FS, logs []checker.FinalLog) (err error) {
	engine := n.World.NewEngine(fs)
	defer func() { err = errors.Join(err, engine.Close()) }()
	loaded, findings, err := node.LoadOffline(fs, engine)
	if err != nil {
		return err
	}
	if len(findings) > 0 {
		return fmt.Errorf("corrupt: %+v", findings[0])
	}
	topics, err := loaded.Topics()
	if err != nil {
		return err
	}
	for _, log := range logs {
		i := slices.IndexFunc(topics, func(t *model.Topic) bool { return t.Name == log.Topic })
		if i < 0 {
			return fmt.Errorf("topic %s is missing", log.Topic)
		}
		group := topics[i].Partitions[log.Partition]
		stored, err := loaded.Partition(group)
		if err == nil && n.Host.Shard().Replica(group) != nil {
			err = comparePartition(fs, stored, log)
		}
		if err != nil {
			return fmt.Errorf("%s/%d: %w", log.Topic, log.Partition, err)
		}
	}
	return nil
}

func comparePartition(fs disk.FS, stored *core.StoredPartition, log checker.FinalLog) error {
	if stored == nil {
		return errors.New("the replica is missing")
	}
	next := max(stored.LocalStart, log.LogStart)
	damage, err := node.ScanPartition(fs, stored, func(v batch.View) error {
		messages, err := v.Messages(Decompress)
		for ; err == nil && v.Base() <= next && next < min(v.Next(), log.HighWatermark); next++ {
			i, found := slices.BinarySearchFunc(log.Messages, next, func(m checker.LogMessage, o model.Offset) int {
				return cmp.Compare(m.Offset, o)
			})
			if !found { // compaction has removed it, and its segment is not yet deleted
				continue
			}
			want := log.Messages[i]
			if callhistory.MessageID(&messages[next-v.Base()]) != want.Payload || v.AppendTime() != want.AppendTime {
				err = fmt.Errorf("offset %d differs from the message that clients read", next)
			}
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case len(damage) > 0:
		return damage[0]
	case next < log.HighWatermark:
		return fmt.Errorf("offset %d is missing", next)
	}
	return nil
}
