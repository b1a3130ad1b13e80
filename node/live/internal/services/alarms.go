package services

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file assembles the AlarmReport of GetCluster, and decides its order. The alarms come from:
//
//	alarms_nodes.go      nodes and raft groups, after node_reports.go has completed this node's view
//	alarms_consumers.go  subscriptions, Kafka groups and dead letters, which survey.go checks in a limited time

const (
	maxListedAlarms = 100
	// alarmsTimeout keeps a report within the default timeouts of the clients.
	alarmsTimeout = 6 * time.Second
	// maxNamed bounds a list of names in an alarm.
	maxNamed = 10
)

func checkAlarmScope(req *tapedeckv1.GetClusterRequest) *model.Error {
	scope := req.GetAlarmScope()
	hasOtherField := req.GetNode() != "" || req.GetIdentityOnly() || req.GetPushSubscriptionId() != 0 || req.GetRefusals()
	switch _, isKnown := tapedeckv1.AlarmScope_name[int32(scope)]; {
	case !isKnown:
		return model.Invalid("alarm_scope", "%d is not a scope", scope)
	case scope != tapedeckv1.AlarmScope_ALARM_SCOPE_UNSPECIFIED && hasOtherField:
		return model.Invalid("alarm_scope", "cannot be used with other fields")
	}
	return nil
}

// addAlarms sets the report of this node's view, and the health of its groups.
func (d *Dispatcher) addAlarms(ctx context.Context, view *tapedeckv1.GetClusterResponse, scope tapedeckv1.AlarmScope) {
	timeout := alarmsTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/4*3) // a partial report is better than none
	}
	var consumers findings
	var checking sync.WaitGroup
	if scope == tapedeckv1.AlarmScope_ALARM_SCOPE_ALL {
		down := outageOf(view)
		checking.Go(func() { consumers = d.checkConsumers(ctx, down, timeout) })
	}
	var silent []string
	if scope != tapedeckv1.AlarmScope_ALARM_SCOPE_UNSPECIFIED {
		silent = addNodeReports(view, func(node string) (*tapedeckv1.GetClusterResponse, error) {
			ctx, cancel := context.WithTimeout(ctx, timeout/3)
			defer cancel()
			return d.relayGetCluster(ctx, &tapedeckv1.GetClusterRequest{Node: node})
		}, time.Now().Add(timeout/3*2))
	}
	all := findings{alarms: judgeNodes(view)}
	if len(silent) > 0 {
		all.unchecked = []string{someOf(silent) + " did not report on its disk and the object store."}
	}
	checking.Wait()
	all.add(consumers)
	view.AlarmReport = all.report(scope)
}

// findings is an AlarmReport before it is sorted and cut.
type findings struct {
	alarms    []*tapedeckv1.Alarm
	unchecked []string
}

func (f *findings) add(other findings) {
	f.alarms = append(f.alarms, other.alarms...)
	f.unchecked = append(f.unchecked, other.unchecked...)
}

func (f *findings) report(scope tapedeckv1.AlarmScope) *tapedeckv1.AlarmReport {
	slices.SortStableFunc(f.alarms, func(a, b *tapedeckv1.Alarm) int {
		return cmp.Or(cmp.Compare(urgencyOf(a), urgencyOf(b)), cmp.Compare(a.GetKind(), b.GetKind()),
			cmp.Compare(a.GetSubscription(), b.GetSubscription()), cmp.Compare(a.GetConsumerGroup(), b.GetConsumerGroup()),
			cmp.Compare(a.GetDeadLetterTopic(), b.GetDeadLetterTopic()))
	})
	listed := f.alarms[:min(len(f.alarms), maxListedAlarms)]
	for _, a := range listed {
		a.Critical = urgencyOf(a) <= workStopped
	}
	return &tapedeckv1.AlarmReport{Scope: scope, Alarms: listed, Total: uint32(len(f.alarms)), Unchecked: f.unchecked}
}

// urgency orders alarms, the most urgent first.
type urgency int

const (
	clusterUnavailable urgency = iota // it can be the cause of all others
	messagesLost
	workStopped // the last that is critical
	clusterAtRisk
	fallingBehind
	unattended // often on purpose
	lettersWaiting
)

func urgencyOf(a *tapedeckv1.Alarm) urgency {
	switch a.GetKind() {
	case tapedeckv1.AlarmKind_ALARM_KIND_NOT_READY, tapedeckv1.AlarmKind_ALARM_KIND_NO_QUORUM,
		tapedeckv1.AlarmKind_ALARM_KIND_NO_LEADER, tapedeckv1.AlarmKind_ALARM_KIND_ACCESS_SUSPENDED,
		tapedeckv1.AlarmKind_ALARM_KIND_PUBLISHES_FAIL, tapedeckv1.AlarmKind_ALARM_KIND_DISK_STALLED:
		return clusterUnavailable
	case tapedeckv1.AlarmKind_ALARM_KIND_SUBSCRIPTION, tapedeckv1.AlarmKind_ALARM_KIND_CONSUMER_GROUP:
		return urgencyOfCause(a.GetCause())
	case tapedeckv1.AlarmKind_ALARM_KIND_DEAD_LETTERS_LOST:
		return messagesLost
	case tapedeckv1.AlarmKind_ALARM_KIND_DEAD_LETTERS_WAITING:
		return lettersWaiting
	default:
		return clusterAtRisk
	}
}

func urgencyOfCause(cause tapedeckv1.DiagnosisCause) urgency {
	switch cause {
	case tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_LOST, tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_DISCARDING:
		return messagesLost
	case tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_TOO_SLOW, tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_BEHIND,
		tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_LIMIT, tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_RETRYING,
		tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_RUNNING, tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_REFUSED:
		return fallingBehind
	case tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_NO_CONSUMER, tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_PAUSED:
		return unattended
	default:
		return workStopped
	}
}

// someOf lists the first names, and counts the others.
func someOf(names []string) string {
	if omitted := len(names) - maxNamed; omitted > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), omitted)
	}
	return strings.Join(names, ", ")
}

func countOf[N int | uint32 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
