package live

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
)

func TestUnknownJSONFieldListsTheEnclosingMessage(t *testing.T) {
	h, _ := answering(&call.PullResult{})
	n := startFake(t, h)
	publish := []string{"/v1/topics/o/publish", "/tapedeck.v1.PubSubService/Publish"}
	for _, c := range []struct {
		paths               []string
		body, want, notWant string
	}{
		{publish, `{"messages":[{"data":"YQ=="}]}`, "payload", "topic"},
		{publish, "{\"messages\":[{\"attributes\":{\"data\":\"é{\"}},\n{\"key\":\"\", \"data\":1}]}", "payload", "topic"},
		{publish, `{"messages":[{"topics":"o"}]}`, "payload", "did you mean"},
		{publish, `{"messages":[{}],"data":"YQ=="}`, "messages", "payload"},
		{[]string{"/v1/subscriptions/o/m/ack"}, `{"up_to":[{"xyz":1}]}`, "nextOffset", "member"},
	} {
		for _, path := range c.paths {
			status, body := post(t, n.URL()+path, c.body)
			if status != http.StatusBadRequest || !strings.Contains(body, c.want) || strings.Contains(body, c.notWant) {
				t.Errorf("%s %s: %d %s; want %q and not %q", path, c.body, status, body, c.want, c.notWant)
			}
		}
	}
}
