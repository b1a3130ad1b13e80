package appexec

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnIncompleteLogIsNotReportedAsWritten(t *testing.T) {
	log, err := newProcessLog(filepath.Join(t.TempDir(), "test.log"), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := log.file.Close(); err != nil { // writes now fail, as on a full disk
		t.Fatal(err)
	}
	_, _ = fmt.Fprintln(log, "wrong total")
	r := &run{testLog: log, logs: []*processLog{log}}
	var result Result
	r.describe(&result, "")
	if strings.Contains(result.Output, "wrote") || !strings.Contains(result.Output, "wrong total") {
		t.Errorf("got:\n%s", result.Output)
	}
}
