package world

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/probe"
)

// ownProbes are the points that the simulator itself passes; those of the core
// are in core/probe.
var ownProbes = []string{
	"leader elected", "retry deduplicated", "publish timed out", "rival fenced", "seek",
	"seek to a snapshot", "state replayed", "visitor finds its subscription expired", "latecomer",
	"push outage diagnosed",
	"push waits for a failing endpoint", "push resumes", probeBreakerOpen, "kafka batch acknowledged",
	"kafka batch fetched as it was produced", "kafka fetch from a compressed chunk",
	"tail got a message", "subscriber reconnects with leases", "exactly-once ack refused",
	"exactly-once nack or extension after its own ack or nack", "seek while a subscriber holds keys",
	"stream extends unread messages",
	"share accept confirmed", "share accept refused", "share record discarded", "share group reconfigured",
	"share group deleted", "share member evicted",
	"kafka client follows a new leader", "lookup in a batch with LogAppendTime",
	"group member fenced", "group member evicted", "group member revokes cooperatively", "group offsets reset",
	"group member revokes incrementally", "group converted to the consumer protocol",
	"group converted to the classic protocol",
	"final log has gaps from compaction", "scheduled message released", "scheduled message canceled",
	"dead letter redriven", "consumer leaves during faults", "invalid request refused",
	"object lost while its messages are on disk",
	"group deleted", "restored group offset clamped", "request of a killed group member arrives late",
	"handler interrupted", "progress checked with waiting work", "progress checked with startable work",
	"newest values checked", "subscription paused during faults", "unstarted messages given back during faults",
	"worker forgets", "message comes again", "nack refused: FENCED", "ack refused: THROTTLED",
	"ack refused: not delivered", "batch decompressed by a worker",
	"ack refused: FENCED", "ack refused: UNKNOWN_OUTCOME",
	"crash, unsynced=lose", "crash, unsynced=keep", "crash, unsynced=torn",
	"crash after a checkpoint of this boot", "crash during a journal write",
	"every node restarted in turn", "handed over before a stop",
	"lost at rest: crash", "lost at rest: hanging-disk", "lost at rest: pause", "lost at rest: isolate",
	"lost at rest: behind", "lost at rest: blocked-loop", "heartbeats repeated for a late event loop",
	"minority stays down", "minority stays slow", "minority stays full", "minority is damaged",
	"minority keeps a wrong clock",
	"minority keeps a bad link",
	"disk full", "disk fails", "stopped by its disk", "start failed by the disk",
	"flipped bit", "lost write", "misdirected write", "damaged folder refused", "wiped", "set back", "own folder back",
	"segment truncated", "segment emptied", "segment deleted", "segment unreadable", "segment misplaced",
	"damage mended by another replica", "damage gone with its file", "damage to what retention let go of",
	"operator moves", "operator transfers", "operator drains", "operator adds a node", "operator removes a node",
	"a removed node joined again",
	"operator creates a topic", "operator deletes a topic", "operator detaches a topic",
	"operator deletes a subscription", "operator adds a partition", "operator changes retention",
	"operator rebuilds a node", probeAddressChanged, probeDiscovery,
	ProbeDiskEnlarged, ProbeNodeReplaced,
	probeStoreOmitted, probeStoreWrong, probeLossReported,
	probeMixedSettings, probeCrashInDiskWork, probeCrashInRecovery, probePowerLossChecked,
	probeNodeUpgraded, probeNodeRolledBack, ProbeRollbackRefused, ProbeUpgradeRefused,
	ProbeAccessAllowed, ProbeAccessRevoked, ProbeLookupChecked,
}

// ProbeLookupChecked counts the lookups by timestamp whose message was read afterwards.
const ProbeLookupChecked = "lookup by timestamp checked"

// Probes of access control.
const (
	ProbeAccessAllowed = "access allowed"
	ProbeAccessRevoked = "access refused after a revocation"
)

const probeLeadsAgain = "former leader elected again without a restart: "

// PointProbe names the probe of a fault at an operation of the class.
func PointProbe(class string) string { return "fault point: " + class }

// Probes are the names of all points worth reaching, in order of their names.
func Probes() []string {
	names := slices.Concat(ownProbes, objectProbes, placementProbes)
	for _, p := range probe.Points() {
		names = append(names, string(p))
	}
	for site := range choice.Sites() { // order: the names are sorted below
		names = append(names, "chose "+string(site))
	}
	for _, class := range Classes {
		names = append(names, PointProbe(class))
	}
	names = append(names, probeLeadsAgain+"meta", probeLeadsAgain+"coordinator", probeLeadsAgain+"partition")
	slices.Sort(names)
	return names
}

// Probe counts that something worth reaching was reached. Its name is one of
// Probes (a test sees to it), or no sweep could tell that it was never reached.
func (w *World) Probe(name string) { w.Probes[name]++ }

// Probes of a restore.
const (
	ProbeRestored      = "cluster restored"
	ProbeRestoredTwice = "restored cluster restored"
	ProbeCursorClamped = "restored cursor clamped"
	probeSourceDeleted = "object of the source cluster deleted"
)
