package live

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestRequestLimitDoesNotDependOnStaleCatalog(t *testing.T) {
	n := startFake(t, &fakeHost{answer: func(r core.Request) (call.ClientResult, *model.Error) {
		lookup, ok := r.Call.(*call.Lookup)
		if !ok {
			return &call.PublishResult{Results: []call.MessageResult{{}}}, nil
		}
		found := &call.LookupResult{}
		if lookup.Fresh && lookup.Topic == "raised" {
			found.Topic.Settings.MaxMessageBytes = model.MaxLargeMessageBytes
		}
		return found, nil
	}})
	body := `{"messages":[{"payload":"` + strings.Repeat("AAAA", model.MaxRequestBytes/3+1) + `"}]}`
	for topic, want := range map[string]int{"raised": http.StatusOK, "small": http.StatusBadRequest} {
		if status, text := post(t, n.URL()+"/v1/topics/"+topic+"/publish", body); status != want {
			t.Errorf("topic %s: status %d, want %d: %s", topic, status, want, text)
		}
	}
}
