package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
)

func TestAGroupCallIsSentForItsCallerAndEndsWithItsRequest(t *testing.T) {
	f := newFake(t)
	sync := &call.SyncGroup{}
	sync.Group = "g"
	f.request(1, &call.Authenticated{Caller: auth.Caller{Principal: "root", Builtin: auth.Admin}, Call: sync})

	sent := f.next()
	if sent.group != coordinator || sent.req.(*call.SyncGroup).Principal != "root" {
		t.Errorf("group %d gets %+v", sent.group, sent.req)
	}
	f.g.Cancel(1)
	f.idle()
}
