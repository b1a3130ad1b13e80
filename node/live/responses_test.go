package live

import (
	"strings"
	"testing"
)

func TestReadsGetSmallerWhenResponsesPileUp(t *testing.T) {
	n := startEcho(t)
	for used, want := range map[int64]string{0: "MaxBytes:4000000,", n.control.Budgets.ResponseBytes: "MaxBytes:32768,"} {
		release := fill(n.control.Responses, used)
		for _, route := range []string{"topics/a/fetch", "subscriptions/a/b/pull"} {
			if _, body := plainCall(t, n, "POST /v1/"+route+"?max_bytes=4000000"); !strings.Contains(body, want) {
				t.Errorf("%s with %d bytes in use: %s", route, used, body)
			}
		}
		release()
	}
}
