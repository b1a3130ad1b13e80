package access

import (
	"log/slog"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

func TestFloodIsBoundedAndHidesNoChange(t *testing.T) {
	var out strings.Builder
	l := newAudit(slog.NewTextHandler(&out, nil), redactor{})
	const denials = 20_000
	for i := range denials {
		l.Write(auditRecord{Event: auditDenied, Principal: strconv.Itoa(i / 20)})
	}
	l.Write(auditRecord{Event: auditChange, Principal: "0", Detail: strings.Repeat("x\n", 1<<20)})
	logged := strings.Count(out.String(), "event=denied")
	if logged != (maxSources+1)*maxDenials || strings.Count(out.String(), "\n") != logged+1 || out.Len() > 1<<18 {
		t.Errorf("logged %d denials in %d bytes", logged, out.Len())
	}
	if first, second := l.Flush(), l.Flush(); first != denials-logged || second != 0 {
		t.Errorf("suppressed %d, then %d", first, second)
	}
}

func TestAFloodOfCommitsHidesNoOtherChange(t *testing.T) {
	var out strings.Builder
	l := newAudit(slog.NewTextHandler(&out, nil), redactor{})
	for range maxChanges + 7 {
		l.Write(auditRecord{Event: auditChange, Principal: "p", Action: "CommitOffsets"})
	}
	l.Write(auditRecord{Event: auditChange, Principal: "p", Action: "DeleteTopic"})
	l.Flush()
	for _, want := range []string{"action=DeleteTopic", "principal=p suppressed=7 action=CommitOffsets"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the log lacks %q", want)
		}
	}
}

func TestALogFailsUntilARecordIsWritten(t *testing.T) {
	out := &fillingDisk{full: true}
	l := newAudit(slog.NewTextHandler(out, nil), redactor{})
	for _, out.full = range []bool{true, false} {
		l.Write(auditRecord{Event: auditChange})
		if l.Failing() != out.full || l.Failures() != 1 {
			t.Errorf("full %v: failing %v after %d failures", out.full, l.Failing(), l.Failures())
		}
	}
}

type fillingDisk struct{ full bool }

func (d *fillingDisk) Write(b []byte) (int, error) {
	if d.full {
		return 0, syscall.ENOSPC
	}
	return len(b), nil
}
