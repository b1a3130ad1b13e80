package clientcmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// This file prints the alarms that a node has found. Write errors show at the command's next write.

// maxPrintedAlarms keeps the most urgent alarms on the screen.
const maxPrintedAlarms = 20

// showAlarms says "no alarms" only if everything was checked.
func showAlarms(p *printer, s *tapedeckv1.GetClusterResponse) {
	report, unchecked := s.GetAlarmReport(), uncheckedOf(s)
	printed := report.GetAlarms()[:min(len(report.GetAlarms()), maxPrintedAlarms)]
	for _, a := range printed {
		printAlarm(p.out, a)
	}
	if omitted := int(report.GetTotal()) - len(printed); omitted > 0 {
		_, _ = fmt.Fprintf(p.out, "and %s; --json lists up to 100\n", cli.Count(omitted, "less urgent alarm"))
	}
	for _, sentence := range unchecked {
		p.facts("UNKNOWN", sentence)
	}
	if report.GetTotal() == 0 && len(unchecked) == 0 {
		_, _ = fmt.Fprintln(p.out, "no alarms")
	}
}

// uncheckedOf says what a view's report leaves out.
func uncheckedOf(s *tapedeckv1.GetClusterResponse) []string {
	if s.GetAlarmReport() == nil {
		return []string{s.GetSelf() + " runs an older release, which reports neither alarms nor the other nodes' faults."}
	}
	return s.GetAlarmReport().GetUnchecked()
}

// printAlarm prints the problem on one line, and the advice below it. It prints nothing for nil.
func printAlarm(out io.Writer, a *tapedeckv1.Alarm) {
	if a == nil {
		return
	}
	title := cellText(strings.ToUpper(a.GetTitle()))
	_, _ = fmt.Fprintf(out, "%s  %s%s\n", title, subjectOf(a), cellText(a.GetSummary()))
	if a.GetAdvice() != "" {
		_, _ = fmt.Fprintf(out, "    %s\n", cellText(a.GetAdvice()))
	}
}

// subjectOf returns the start of the line of an alarm whose summary does not name its subject.
func subjectOf(a *tapedeckv1.Alarm) string {
	name := cellText(cmp.Or(a.GetSubscription(), a.GetConsumerGroup(), a.GetDeadLetterTopic()))
	switch {
	case a.GetSubscription() != "":
		return "subscription " + name + ": "
	case a.GetConsumerGroup() != "":
		return "group " + name + ": "
	case a.GetDeadLetterTopic() != "":
		return "topic " + name + ": "
	}
	return ""
}

// findAlarm returns nil if the view has no alarm of a kind.
func findAlarm(s *tapedeckv1.GetClusterResponse, kind tapedeckv1.AlarmKind) *tapedeckv1.Alarm {
	for _, a := range s.GetAlarmReport().GetAlarms() {
		if a.GetKind() == kind {
			return a
		}
	}
	return nil
}
