package compat

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/wire"
)

// Format identifies a set of numbers in stored or transmitted data: the versions of a
// layout, or the kinds of a message.
type Format uint8

// Formats. Add new ones at the end.
const (
	Identity Format = iota
	Manifest
	Checkpoint
	JournalFrame
	RecordType
	RecordFlags
	RaftRecord
	GroupDefinition
	GroupKind
	Founding
	SegmentFooter
	Batch
	Packet
	PacketItem
	CallKind
	MetaCommand
	MetaSnapshot
	PartitionCommand
	PartitionCommandKind
	PartitionSnapshot
	CoordinatorCommand
	CoordinatorCommandKind
	CoordinatorSnapshot
	TieredObject
	OpenSegments
)

// numbers is the closed interval [first, last] and the cluster version that introduced it.
type numbers struct {
	first, last uint32
	since       Version
}

// table lists every number that this release can read. The intervals of a released
// cluster version never change.
var table = [...]struct {
	name  string
	known []numbers
}{
	Identity: {"IDENTITY format", []numbers{
		{3, 3, V1}, {4, 4, V2}, {5, 5, V3}, {6, 6, V4}, {7, 7, V5}, {8, 8, V6}, {9, 9, V7}, {10, 10, V8},
	}},
	Manifest:        {"MANIFEST format", []numbers{{1, 1, V1}}},
	Checkpoint:      {"checkpoint format", []numbers{{2, 2, V1}}},
	JournalFrame:    {"journal frame format", []numbers{{1, 1, V1}}},
	RecordType:      {"journal record type", []numbers{{0, 8, V1}, {9, 9, V5}}},
	RecordFlags:     {"journal record flag set", []numbers{{0, 1, V1}, {3, 3, V3}}},
	RaftRecord:      {"raft record format", []numbers{{1, 1, V1}}},
	GroupDefinition: {"group definition format", []numbers{{1, 1, V1}}},
	GroupKind:       {"group kind", []numbers{{1, 3, V1}}},
	Founding:        {"bootstrap record format", []numbers{{1, 1, V1}, {2, 2, V2}}},
	SegmentFooter:   {"segment format", []numbers{{1, 1, V1}}},
	// Clients parse stored batches, so no cluster version can make a new batch format safe. The compression
	// batch.Kafka of version 4 is safe because nodes convert it for clients that do not ask for it.
	Batch: {"batch format", []numbers{{1, 1, V1}}},

	// Every cluster version has its own packet format; see package core/internal/upgrade.
	Packet: {"packet format", []numbers{
		{5, 5, V1}, {6, 6, V2}, {7, 7, V3}, {8, 8, V4}, {9, 9, V5}, {10, 10, V6}, {11, 11, V7}, {12, 12, V8},
	}},
	// Item 8 follows a hello in every version. Version 1 nodes ignore it.
	PacketItem: {"packet item", []numbers{{1, 8, V1}, {9, 11, V5}, {12, 14, V6}}},
	CallKind: {"call kind", []numbers{
		{0, 7, V1},     // partitions
		{31, 31, V4},   // TaggedPrefix
		{32, 48, V1},   // coordinators
		{64, 74, V1},   // metadata
		{80, 87, V1},   // membership
		{88, 88, V2},   // SetClusterVersion
		{96, 105, V2},  // tiered storage and restore
		{108, 109, V2}, // access control
		{110, 110, V7}, // RenewProducer
		{116, 121, V2}, // rebalancing
		{125, 125, V2}, // FollowerRead
		{128, 129, V2}, // WithOptions, DetachTopic
		{144, 147, V2}, // detached leases and WatchGrant
		{148, 148, V3}, // NackCursors of unsent messages
		{149, 150, V3}, // Read and FollowerRead with a message count
		{151, 152, V5}, // ReportMember
		{153, 155, V5}, // watch sessions
		{156, 159, V6}, // pausing a subscription, skipping a message, extending unread messages
		{160, 160, V3}, // OwnAncestor
		{161, 168, V5}, // recovery of a lost quorum
		{169, 169, V6}, // UnreadExtended
		{172, 175, V6}, // planning a recovery
		{176, 176, V6}, // ConfirmAccess
		{177, 177, V7}, // MessagesSkipped
		{180, 184, V3}, // transfers between partitions, CreateStaging
		{190, 190, V7}, // AnnounceLogStart
		{170, 171, V3}, // NackCursors with a detail, Deliver with the ends of logs
		{200, 202, V3}, // subscriptions with push settings
		{203, 204, V6}, // ConsumerHeartbeat
		{205, 206, V6}, // ConfigureGroup, UnbindShareGroup
		{210, 212, V3}, // RegisterBroker, LogStart, Read of deleted messages
		{213, 213, V5}, // SetKafkaLeaders
		{220, 220, V5}, // ReportDamage
		{225, 237, V3}, // consumer groups
		{238, 241, V3}, // compaction
		{245, 245, V4}, // EvictChunks
		{250, 252, V4}, // the time index
	}},

	MetaCommand: {"metadata command format", []numbers{{1, 1, V1}}},
	MetaSnapshot: {"metadata snapshot format", []numbers{
		{3, 3, V1}, {4, 4, V2}, {5, 5, V3}, {6, 6, V4}, {7, 7, V5}, {8, 8, V6}, {9, 9, V7}, {10, 10, V8},
	}},

	PartitionCommand: {"partition command format", []numbers{{1, 1, V1}}},
	PartitionCommandKind: {"partition command", []numbers{
		{1, 6, V1}, {7, 12, V2}, {13, 16, V3}, {25, 26, V3}, {30, 31, V4}, {35, 35, V5}, {36, 37, V7}, {40, 42, V8},
	}},
	PartitionSnapshot: {"partition snapshot format", []numbers{
		{1, 1, V1}, {2, 2, V2}, {3, 3, V3}, {4, 4, V4}, {5, 5, V5}, {6, 6, V7}, {7, 7, V8},
	}},

	CoordinatorCommand: {"coordinator command format", []numbers{{5, 5, V1}}},
	CoordinatorCommandKind: {"coordinator command", []numbers{
		{1, 19, V1}, {20, 23, V2}, {24, 25, V3}, {26, 29, V6}, {34, 34, V7}, {35, 35, V8}, {36, 40, V3},
		{41, 41, V6}, {42, 42, V7},
	}},
	CoordinatorSnapshot: {"coordinator snapshot format", []numbers{
		{7, 8, V1}, {9, 9, V2}, {10, 10, V3}, {11, 11, V4}, {12, 12, V5}, {13, 13, V6}, {14, 14, V7}, {15, 15, V8},
	}},

	TieredObject: {"object format", []numbers{{1, 1, V2}}},
	OpenSegments: {"OPEN_SEGMENTS format", []numbers{{1, 1, V5}, {2, 2, V7}}},
}

// String returns the format's name for error messages.
func (f Format) String() string { return table[f].name }

// Since returns the cluster version that introduced number n of the format. The error for
// an unknown number wraps wire.ErrNewer, unless n is below all known numbers.
func (f Format) Since(n uint32) (Version, error) {
	known := table[f].known
	for _, k := range known {
		if k.first <= n && n <= k.last {
			return k.since, nil
		}
	}
	if n < known[0].first {
		return 0, fmt.Errorf("%s %d is invalid", f, n)
	}
	return 0, fmt.Errorf("%s %d %w", f, n, wire.ErrNewer)
}

// Number returns the highest number of the format that cluster version v can read.
// Version 0 counts as V1.
func (f Format) Number(v Version) (n uint32) {
	for _, k := range table[f].known {
		if k.since <= max(v, V1) {
			n = max(n, k.last)
		}
	}
	return n
}

// Code encodes the format's number for cluster version v, or decodes a number and
// ignores v. It returns the cluster version that introduced the number, which tells the
// caller which fields follow.
func (f Format) Code(c *wire.Codec, v Version) Version {
	n := f.Number(v)
	if wire.Uint(c, &n); c.Err != nil {
		return 0
	}
	since, err := f.Since(n)
	if err != nil {
		c.Fail(err)
	}
	return since
}
