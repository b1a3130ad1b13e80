package clientcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file formats the diagnosis of a subscription or a consumer group.

// causeText names the cause, and says whether it is an alarm.
func causeText(d *tapedeckv1.Diagnosis) string {
	name, isKnown := strings.CutPrefix(d.GetCause().String(), "DIAGNOSIS_CAUSE_")
	if !isKnown || d.GetCause() == tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_UNSPECIFIED {
		name = "unknown"
	}
	name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	if d.GetAlarm() {
		return name + " (ALARM)"
	}
	return name
}

// diagnosisCell is the DIAGNOSIS column of a list.
func diagnosisCell(d *tapedeckv1.Diagnosis) string {
	switch {
	case d == nil:
		return ""
	case d.GetCause() == tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_OK && d.GetAdvice() == "":
		return causeText(d)
	}
	return causeText(d) + ": " + d.GetSummary()
}

// printDiagnosis prints the summary and the advice as a paragraph.
func printDiagnosis(p *printer, d *tapedeckv1.Diagnosis) {
	if d == nil {
		return
	}
	p.facts("diagnosis", causeText(d)+": "+d.GetSummary(), "advice", d.GetAdvice())
	_, _ = fmt.Fprintln(p.out) // the error shows at the next write
}

// partitionDiagnosis returns the cause if it concerns a partition.
func partitionDiagnosis(d *tapedeckv1.Diagnosis, x *tapedeckv1.SubscriptionPartition) string {
	isNamed := d != nil && d.Partition != nil && d.GetPartition() == x.GetPartition()
	isOutage := d.GetCause() == tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_FAILING
	if own := x.GetDiagnosis(); own != nil && !isNamed && !isOutage {
		return causeText(own)
	}
	if d == nil || d.GetCause() == tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_OK {
		return ""
	}
	var isConcerned bool
	switch d.GetCause() {
	case tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_PAUSED:
		isConcerned = true
	case tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_FAILING: // the message that it names is only an example
		isConcerned = x.GetLag() > 0
	case tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_LOST: // the count is that of all partitions
	case tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_DISCARDING:
		isConcerned = d.GetPartition() == x.GetPartition()
	case tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_BLOCKED, tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_LIMIT:
		isConcerned = x.GetError() != nil
	default:
		isConcerned = x.GetLag() > 0 && (d.Partition == nil || d.GetPartition() == x.GetPartition())
	}
	if !isConcerned {
		return ""
	}
	return causeText(d)
}

// stateAlarm is the STATE of a subscription, partition or member that an alarm concerns, unless another says more.
const stateAlarm = "alarm"

const spareText = "spare (too few partitions)"

// memberDiagnosis returns the cause if it names a member, or says that the member has nothing to do.
func memberDiagnosis(d *tapedeckv1.Diagnosis, member string, isSpare bool) string {
	switch {
	case d != nil && d.GetMember() == member:
		return causeText(d)
	case isSpare:
		return spareText
	}
	return ""
}

// deliveryFacts returns the names and values that describe a subscription's pause, breaker and alarm times.
func deliveryFacts(s *tapedeckv1.GetSubscriptionResponse) []any {
	if s.GetDiagnosis() == nil {
		return nil
	}
	return []any{"paused", pauseText(s.GetPause()), "circuit breaker", breakerText(s),
		"stuck after", stuckAfterText(s.GetStuckAfter()), "max backlog wait", backlogWaitText(s.GetMaxBacklogWait())}
}

// shareFacts returns the names and values that describe a subscription of a Kafka share group.
func shareFacts(s *tapedeckv1.GetSubscriptionResponse) []any {
	if s.GetShareGroup() == "" {
		return nil
	}
	if s.GetDeclaredShareGroup() != "" {
		return []any{"share group", cell(s.GetShareGroup()) + " (declared)"}
	}
	if !s.GetCreatedByShareGroup() {
		return []any{"share group", cell(s.GetShareGroup())}
	}
	policy := "no"
	if s.GetDiscardsMessages() {
		policy = "yes, after the last attempt or a reject"
	}
	return []any{"share group", cell(s.GetShareGroup()) + " (created by it)", "discards messages", policy}
}

// aliasLabel names a subscription's Pub/Sub name like the flag that has set it, if one has.
func aliasLabel(s *tapedeckv1.GetSubscriptionResponse) string {
	if s.GetPubsubName() != "" {
		return "pubsub name"
	}
	return "alias"
}

// printRefusals prints a table after an empty line, if there are any.
func printRefusals(p *printer, list []*tapedeckv1.ConsumerRefusal) error {
	if len(list) == 0 {
		return nil
	}
	var rows [][]any
	for _, r := range list {
		rows = append(rows, []any{cmp.Or(ago(r.GetAge()), "0s") + " ago", r.GetCount(), r.GetNode(), cell(r.GetAddress()),
			cell(r.GetPrincipal()), cell(r.GetClientVersion()), r.GetReason()})
	}
	_, _ = fmt.Fprintln(p.out) // the error shows at the next write
	return p.table("REFUSED TIMES NODE ADDRESS PRINCIPAL CLIENT REASON", rows)
}

func stuckAfterText(d *durationpb.Duration) string {
	return exactDuration(cmp.Or(d, durationpb.New(model.DefaultStuckAfter)))
}

// backlogWaitText is empty without the setting.
func backlogWaitText(d *durationpb.Duration) string {
	if d == nil {
		return ""
	}
	return exactDuration(d)
}

func pauseText(pause *tapedeckv1.Pause) string {
	if pause == nil {
		return "no"
	}
	text := "since " + moment(pause.GetStartTime())
	if pause.GetPrincipal() != "" {
		text += " by " + pause.GetPrincipal()
	}
	return text + ", until " + cmp.Or(moment(pause.GetEndTime()), "it is resumed")
}

func breakerText(s *tapedeckv1.GetSubscriptionResponse) string {
	b := s.GetBreaker()
	if b == nil || !s.GetCircuitBreaker() { // the coordinator follows a change of the setting a moment later
		return onOrOff(s.GetCircuitBreaker())
	}
	text := "on, " + strings.ToLower(strings.TrimPrefix(b.GetState().String(), "BREAKER_STATE_"))
	if b.GetState() == tapedeckv1.BreakerState_BREAKER_STATE_OPEN {
		text += " for " + ago(b.GetOpenFor())
	}
	if s.GetDeadLetterTopic() != "" {
		text += "; up to " + cli.Count(uint64(b.GetDeadLettersLeft()), "dead letter") + " in an outage"
	}
	return text
}

func onOrOff(isOn bool) string {
	if isOn {
		return "on"
	}
	return "off"
}

// subscriptionListJSON is the API's ListSubscriptionsResponse with each subscription's diagnosis and backlog.
func subscriptionListJSON(all []*tapedeckv1.Subscription, states []subscriptionState) (any, error) {
	list := make([]json.RawMessage, len(all))
	for i, s := range all {
		object, err := apiJSON(s)
		if err != nil {
			return nil, err
		}
		if d := states[i].diagnosis; d != nil {
			value, err := apiJSON(d)
			if err != nil {
				return nil, err
			}
			object = fmt.Appendf(nil, `%s,"diagnosis":%s}`, bytes.TrimSuffix(object, []byte("}")), value)
		}
		if backlog := states[i].backlog; backlog != nil {
			value, err := apiJSON(backlog)
			if err != nil {
				return nil, err
			}
			object = fmt.Appendf(nil, `%s,"backlog":%s}`, bytes.TrimSuffix(object, []byte("}")), value)
		}
		list[i] = object
	}
	return map[string]any{"subscriptions": list}, nil
}
