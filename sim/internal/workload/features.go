package workload

import (
	"slices"

	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// featureProbes has, for the features that a run can draw and then fail to use, a probe that shows their use.
var featureProbes = map[string]string{
	"scheduling":  probeScheduledReleased,
	"compaction":  probeCompactedGap,
	"redrive":     probeRedriven,
	"message-ids": probeRepeatDropped,
	"kafka":       probeKafkaAcknowledged,
	"tail":        probeTailMessage,
	"lookups":     world.ProbeLookupChecked,

	"share-groups": probeShareAccepted,
}

// featuresUnderFaults returns the features that the run used, or none if it had no fault. The other suites share
// the probes, but hit none of featureProbes.
func (r *Runner) featuresUnderFaults() []string {
	if r.nemesis == nil || len(r.nemesis.Struck) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.features), func(name string) bool {
		switch name {
		case "push":
			return r.push == nil || r.push.sub == nil
		case "pubsub":
			return r.pubsub == nil || r.pubsub.sub == nil
		case "consumer-groups":
			name = "kafka"
		}
		probe, needsProbe := featureProbes[name]
		return needsProbe && r.World.Probes[probe] == 0
	})
}
