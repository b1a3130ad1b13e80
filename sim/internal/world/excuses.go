package world

import "slices"

// Excuse is a reason to switch a check off for a run. Each quotes the sentence of the manual that allows the behavior,
// and a test requires that the page has it. Prefer to limit a fault where it is drawn.
type Excuse struct {
	Name     string
	Page     string // below docs
	Sentence string
}

// The excuses. Their names say which checks are off, and why.
var (
	unsupportedClocks = Excuse{"deadlines of timed work: no majority of good clocks", "operations/cluster.md",
		"Keep the nodes' clocks within 5 seconds of each other."}
	startedWithWrongClocks = Excuse{"lower bounds on ages: nodes started with wrong clocks", "operations/cluster.md",
		"the difference looks like downtime, and **retention deletes messages early**"}
	deletionByAgePauses = Excuse{"deletion by age, while a node with a wrong clock leads", "operations/cluster.md",
		"While it still leads, it serves clients but deletes nothing by age."}
	delayShifts = Excuse{"lower bound on a nack's delay: a wrong clock", "reference/delivery.md",
		"A failover can shift a delay by the difference between two nodes' clocks."}
	RestoreWarnsOfClocks = Excuse{"no warning about a backup's manifest times: a wrong clock", "reference/storage.md",
		"or its clocks differed by more than 5 seconds"}
	MemberWithoutHandover = Excuse{"order of handlers, for messages that a released client held", "reference/delivery.md",
		"two handlers of a key can still overlap if a late ack without delivery IDs"}
	LeaderNamedInIsolation = Excuse{"one Kafka leader per epoch, in an isolated node's responses", "reference/kafka.md",
		"While a node cannot reach a metadata quorum, it can name another leader without a new epoch"}
	deletionWarningLasts = Excuse{"no warning of an earlier deletion from a compacted topic", "reference/storage.md",
		"`tapedeck topic get` warns for a day or until the leader changes"}
	OverloadDelaysFailover = Excuse{"failover time, right after an overload", "operations/networking.md",
		"a failover can take up to 10 s longer"}
	directoriesSetBack = Excuse{"history of chunks, retention and transfers: all directories were set back",
		"operations/backup.md", "The older directories may refer to objects that the cluster has deleted since."}
	restoreLacksObjects = Excuse{"chunks outlive their references: a restore from a damaged backup",
		"operations/backup.md", "A restore warns if a listed object is missing or truncated."}
	recoveryLosesChunks = Excuse{"chunks outlive their references: a recovery's plan has reported their loss",
		"reference/storage.md", "Without a backup, their surviving copies may not match"}
	SpaceRunsOutInPublish = Excuse{"a publish on a filling disk gets a definite answer: another replica is down",
		"reference/storage.md", "If other replicas are down too, the publish ends with `UNKNOWN_OUTCOME`"}
	PageStaysLost = Excuse{"compaction goes on: a recovery without the store has left a lost page",
		"reference/storage.md", "It cannot if an indexed object is missing"}
	HeartbeatArrivesLate = Excuse{"a Kafka member keeps its epoch: an earlier heartbeat has timed out",
		"reference/errors.md", "Treat a timeout or a broken connection like `UNKNOWN_OUTCOME`."}
	LeasesAreThrottled = Excuse{"failover time: the limit on uncommitted data is below 1 KiB", "reference/errors.md",
		"A queue limit, memory limit or [quota](../operations/security.md#quotas) was reached"}
	PastTimeMeansNow = Excuse{"order of scheduled messages: a lost response, and a wrong clock", "guides/topics.md",
		"A time in the past means now."}

	// excuses lists them all.
	excuses = []Excuse{unsupportedClocks, startedWithWrongClocks, deletionByAgePauses, delayShifts, RestoreWarnsOfClocks,
		MemberWithoutHandover, LeaderNamedInIsolation, deletionWarningLasts, OverloadDelaysFailover,
		directoriesSetBack, restoreLacksObjects, recoveryLosesChunks, SpaceRunsOutInPublish,
		PageStaysLost, HeartbeatArrivesLate, LeasesAreThrottled, PastTimeMeansNow}
)

// Excused returns applies, and records the excuse if that is true.
func (w *World) Excused(e Excuse, applies bool) bool {
	if applies && !slices.Contains(w.UsedExcuses, e.Name) {
		w.UsedExcuses = append(w.UsedExcuses, e.Name)
	}
	return applies
}

func (w *World) wasSetBack() bool { return w.Excused(directoriesSetBack, w.Objects.RolledBack) }
