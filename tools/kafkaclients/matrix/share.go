package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// The drivers' share consumers choose by a record's offset modulo choices, and accept all other records. They wait
// for the outcome before they poll again. The group "dynamic" has the acquire mode batch_optimized, and the others
// have record_limit if the client can. Share groups have no static members, so that role is only a process to kill.
const (
	choices = 7
	// releases applies to the first delivery. The record counts as lost unless it returns.
	releases = 2
	rejects  = 4
	// renews is followed by an accept.
	renews = 6
)

// groupPosition is a record as one group sees it.
type groupPosition struct {
	group string
	position
}

// createShareGroups is commitStart for share groups.
func (t *trial) createShareGroups(ctx context.Context, roles []string) error {
	kafka, err := connectFranz()
	if err != nil {
		return err
	}
	defer kafka.Close()
	for _, role := range roles {
		create := func() error { return createShareGroup(ctx, kafka, t.names.groupID(role), t.startOffsets(role)) }
		// Kafka creates the topic for the groups' state at its first use.
		for err := create(); err != nil; err = create() {
			if !kerr.IsRetriable(err) || !harness.Sleep(ctx, retryPause) {
				return err
			}
		}
	}
	return nil
}

func createShareGroup(ctx context.Context, kafka *kgo.Client, group string, start kadm.Offsets) error {
	// Each lost session uses a delivery, and the broker drops a record after the last one.
	limit := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.delivery.count.limit", Value: new("10")}
	request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{limit}}}}
	configured, err := request.RequestWith(ctx, kafka)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(configured.Resources[0].ErrorCode); err != nil {
		return err
	}
	altered, err := kadm.NewClient(kafka).AlterShareGroupOffsets(ctx, group, start)
	return errors.Join(err, altered.Error())
}

// checkUnsettled is called for each record that reaches a handler. A group's lines are in the order of time,
// because one process at a time prints them.
func (o *observed) checkUnsettled(group string, at position) {
	if o.settled[groupPosition{group, at}] {
		o.problems = append(o.problems, fmt.Sprintf("group %s got %v again after its confirmed acknowledgment", group, at))
	}
}

// haveReadEach is haveReadAll for groups that read in any order.
func haveReadEach(o *observed, log topicLog) bool {
	for _, reads := range o.reads {
		isUnread := func(e entry) bool { return e.offset >= firstOffset && reads[e.position] == "" }
		if slices.ContainsFunc(slices.Concat(log[:]...), isUnread) {
			return false
		}
	}
	return haveReadAll(o, log)
}

// judgeSettlements requires confirmations for most records, because checkUnsettled checks nothing without them.
func judgeSettlements(o *observed) (violations []violation) {
	settled := map[string]int{}
	for at := range o.settled {
		settled[at.group]++
	}
	for _, group := range slices.Sorted(maps.Keys(o.reads)) {
		if read := len(o.reads[group]); 2*settled[group] < read {
			violations = append(violations,
				violated("", "group %s read %d records, but only %d were confirmed", group, read, settled[group]))
		}
	}
	return violations
}
