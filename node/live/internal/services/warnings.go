package services

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxPartitionWarnings bounds the warnings that a topic's status takes from its partitions.
const maxPartitionWarnings = 10

// partitionWarnings returns the warnings of a topic's partitions. Equal ones from one leader become one.
func partitionWarnings(partitions []call.PartitionStatus) (warnings []string) {
	type source struct {
		leader model.NodeID
		text   string
	}
	var sources []source
	affected := map[source][]model.Partition{}
	for i := range partitions {
		p := &partitions[i]
		for _, warning := range p.Warnings {
			s := source{p.Leader, warning}
			if affected[s] == nil {
				sources = append(sources, s)
			}
			affected[s] = append(affected[s], p.Partition)
		}
	}
	for _, s := range sources[:min(len(sources), maxPartitionWarnings)] {
		subject := fmt.Sprintf("partition %d", affected[s][0])
		if others := len(affected[s]) - 1; others > 0 {
			subject += fmt.Sprintf(" and %d more", others)
		}
		warnings = append(warnings, text(fmt.Sprintf("%s, led by %s: %s", subject, s.leader, s.text)))
	}
	if omitted := len(sources) - maxPartitionWarnings; omitted > 0 {
		warnings = append(warnings, fmt.Sprintf("further warnings of partitions: %d", omitted))
	}
	return warnings
}

// scheduledWarnings returns the warnings of a topic's staging partition that add to those of its first partition.
func scheduledWarnings(r *call.GetTopicResult) (warnings []string) {
	if r.Scheduled == nil {
		return nil
	}
	for _, warning := range r.Scheduled.Warnings {
		if call.IsDataLoss(warning) || !slices.Contains(r.Partitions[0].Warnings, warning) {
			warnings = append(warnings, text("scheduled messages: "+warning))
		}
	}
	return warnings
}
