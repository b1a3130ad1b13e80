package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/sim"
)

// historyFile numbers the operations among its lines, which then succeed one after the other.
func historyFile(lines ...string) string {
	var text strings.Builder
	for i, line := range lines {
		if strings.HasPrefix(line, `"`) {
			line = fmt.Sprintf(`{"client":1,"call":%d,"return":%d,"outcome":"ok",%s}`, 10*i, 10*i+5, line)
		}
		text.WriteString(line + "\n")
	}
	return text.String()
}

// wantCheck runs the command on a history, and expects an exit code and a part of its output.
func wantCheck(t *testing.T, history string, exit int, want string) string {
	t.Helper()
	var printed strings.Builder
	out := &output{Writer: &printed, stderr: &printed}
	if err := (&checkCommand{File: writeFile(t, history), Window: 200, Steps: 2000}).Run(out); err != nil {
		printed.WriteString(err.Error())
		out.exit = usageExit
	}
	if out.exit != exit || !strings.Contains(printed.String(), want) {
		_, summary, _ := strings.CutLast(printed.String(), "\nhistory ")
		t.Errorf("exit %d, want %d and %q; summary: %s\n%s", out.exit, exit, want, summary, &printed)
	}
	return printed.String()
}

const (
	createTopic = `"create":{"topic":"t","partitions":2}`
	subscribe   = `"create":{"subscription":"t/s"}`
	isDrained   = `{"drained":true}`
	passed      = "history   ok"
)

// In these lines, partition p has one message, whose payload is p+7.

func publishTo(p int) string {
	return fmt.Sprintf(`"publish":{"topic":"t","partition":%d,"messages":[{"payload":%d}],"offset":0}`, p, p+7)
}

func pullFrom(p int) string {
	return fmt.Sprintf(`"pull":{"subscription":"t/s","member":"m","generation":1,"delivery":%d,`+
		`"messages":[{"partition":%d,"offset":0,"payload":%d}]}`, p+1, p, p+7)
}

func ackIn(p int) string {
	return fmt.Sprintf(`"ack":{"subscription":"t/s","member":"m","generation":1,"partition":%d,"next":1,"cursor":1}`, p)
}

func logOf(p int) string {
	return fmt.Sprintf(`{"log":{"topic":"t","partition":%d,"log_start":0,"high_watermark":1,`+
		`"messages":[{"offset":0,"payload":%d}]}}`, p, p+7)
}

// drainedHistory publishes to both partitions after the first lines, and consumes the given ones.
func drainedHistory(first []string, consumed ...int) string {
	lines := append(slices.Clone(first), publishTo(0), publishTo(1))
	for _, p := range consumed {
		lines = append(lines, pullFrom(p), ackIn(p))
	}
	return historyFile(append(lines, logOf(0), logOf(1), isDrained)...)
}

func TestCheckFindsPartitionsThatWereNeverDelivered(t *testing.T) {
	for _, settings := range []string{``, `,"shared":true`, `,"start":"latest"`, `,"start":"time","time":5`,
		`,"shared":true,"start":"latest"`, `,"attempts":3,"dead_letters":"dead"`} {
		t.Run(settings, func(t *testing.T) {
			first := []string{createTopic, `"create":{"subscription":"t/s"` + settings + `}`}
			wantCheck(t, drainedHistory(first, 0, 1), sim.Passed, passed)
			wantCheck(t, drainedHistory(first, 0), sim.SafetyBroken, "t/1 of t/s")
			wantCheck(t, drainedHistory(first), sim.SafetyBroken, "never delivered")
		})
	}
	t.Run("without its creation", func(t *testing.T) {
		wantCheck(t, drainedHistory(nil, 0, 1), sim.Passed, passed)
		wantCheck(t, drainedHistory(nil, 0), sim.SafetyBroken, "t/1 of t/s")
		// It may have started at the end, between the two publishes.
		wantCheck(t, drainedHistory(nil, 1), sim.Undecided, `no "create"`)
	})
	t.Run("nothing was due", func(t *testing.T) {
		filtered := `"create":{"subscription":"t/s","filtered":true,"tag":"x"}`
		wantCheck(t, drainedHistory([]string{filtered}), sim.Passed, passed)
		late := `"create":{"subscription":"t/s","start":"latest"}`
		wantCheck(t, historyFile(publishTo(0), late, logOf(0), isDrained), sim.Passed, passed)
	})
}

func TestCheckTakesZeroForAProducer(t *testing.T) {
	// history has a lost response for each message, and then a log of the given ones.
	history := func(producer string, stored ...int) string {
		var lines, messages []string
		for _, sequence := range []int{0, 0, 1} {
			lines = append(lines, fmt.Sprintf(`{"call":1,"outcome":"unknown","publish":{"topic":"t",%s"sequence":%d,`+
				`"messages":[{"payload":%d}]}}`, producer, sequence, sequence+7))
		}
		for offset, sequence := range stored {
			messages = append(messages, fmt.Sprintf(`{"offset":%d,"payload":%d}`, offset, sequence+7))
		}
		return historyFile(append(lines, fmt.Sprintf(`{"log":{"topic":"t","high_watermark":%d,"messages":[%s]}}`,
			len(stored), strings.Join(messages, ",")))...)
	}
	// The second spelling takes the general parser.
	for _, producer := range []string{`"producer":0,`, `"Producer":0,`, `"producer":1,`} {
		wantCheck(t, history(producer, 0, 1), sim.Passed, passed)
		wantCheck(t, history(producer, 0, 0, 1), sim.SafetyBroken, "FAILED    duplicate")
		wantCheck(t, history(producer, 1, 0), sim.SafetyBroken, "FAILED    reordered")
	}
	for _, none := range []string{``, `"producer":null,`} {
		wantCheck(t, history(none, 1, 0, 0), sim.Passed, passed)
	}
}

func TestCheckNamesAMissingField(t *testing.T) {
	history := historyFile(createTopic, subscribe, publishTo(0),
		`"publish":{"topic":"t","partition":1,"messages":[{"payload":8}],"offset":0}`,
		`"publish":{"topic":"t","partition":1,"messages":[{"payload":9}],"offset":1}`,
		`"fetch":{"topic":"t","partition":0,"offset":0,"messages":[{"offset":0,"payload":7}],"high_watermark":1}`,
		pullFrom(0), ackIn(0), logOf(0),
		`{"log":{"topic":"t","partition":1,"log_start":2,"high_watermark":2}}`, isDrained)
	wantCheck(t, history, sim.Passed, passed)
	for _, c := range [][3]string{
		{`,"cursor":1`, ``, `line 8: field "ack.cursor" is missing`},
		{`"cursor":1`, `"cursor":null`, `line 8: field "ack.cursor" is missing`},
		{`],"high_watermark":1`, `]`, `line 6: field "fetch.high_watermark" is missing`},
		{`],"offset":1`, `]`, `line 5: field "publish.offset" is missing`},
		{`"partition":1,`, ``, `line 4: field "publish.partition" is missing, and the history has several partitions`},
		{`"log_start":2,`, ``, `line 10: field "log.log_start" is missing`},
	} {
		t.Run(c[2], func(t *testing.T) { wantCheck(t, strings.Replace(history, c[0], c[1], 1), usageExit, c[2]) })
	}
}

func TestCheckIsUndecidedWithoutAMessage(t *testing.T) {
	lost := `{"client":1,"call":20,"outcome":"unknown","publish":{"topic":"t","messages":[{"payload":7}]}}`
	printed := wantCheck(t, historyFile(`"create":{"topic":"t"}`, lost), sim.Undecided, "no final log has a message")
	if strings.Contains(printed, "durable ok") {
		t.Errorf("a claim without evidence:\n%s", printed)
	}
}

func TestCheckKeepsNamesText(t *testing.T) {
	const name = `t\u001b[2J\u009b\u202e\u007f\nhistory   ok`
	isControl := func(r rune) bool { return r != '\n' && errtext.IsControl(r) }
	for history, exit := range map[string]int{
		historyFile(publishTo(0), logOf(0)):               sim.Passed,
		historyFile(publishTo(0)):                         sim.Undecided,
		historyFile(publishTo(0), emptyLog):               sim.SafetyBroken,
		historyFile(publishTo(0), publishTo(0), logOf(0)): sim.Passed,
		historyFile(`"describe_topic":{"topic":"t","partitions":[{"high_watermark":1,"log_start":0}]}`,
			publishTo(0), logOf(0)): sim.SafetyBroken, // not linearizable
	} {
		printed := wantCheck(t, strings.ReplaceAll(history, `"t"`, `"`+name+`"`), exit, "")
		if strings.ContainsFunc(printed, isControl) || strings.Count(printed, "\nhistory ") != 1 {
			t.Errorf("the output has control characters: %q", printed)
		}
	}
}
