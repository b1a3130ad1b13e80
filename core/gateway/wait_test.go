package gateway

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// A long poll that began anew at each leader would outlast the client's wait, and a pull would
// renew its session late.
func TestARetriedReadWaitsOnlyForTheRemainingTime(t *testing.T) {
	f := newFake(t)
	f.request(1, &call.Fetch{Topic: "orders", Wait: time.Second})
	read := f.next()
	for _, want := range []time.Duration{400 * time.Millisecond, 0} {
		f.pass(600*time.Millisecond - retryPause)
		f.refuse(read, notLeader(""))
		f.pass(retryPause)
		read = f.next()
		if got := read.req.(*call.Read).Wait; got < want || got > want+retryPause {
			t.Fatalf("at %v the read waits %v; want about %v", time.Duration(f.now), got, want)
		}
	}
}

func TestARetriedGrantWaitsOnlyForTheRemainingTime(t *testing.T) {
	a := &ask{req: &call.Grant{Wait: time.Second}, wait: time.Second}
	for _, c := range []struct{ after, want time.Duration }{
		{600 * time.Millisecond, 400 * time.Millisecond},
		{2 * time.Second, time.Millisecond},
	} {
		a.shortenWait(a.started.Add(c.after))
		if got := a.req.(*call.Grant).Wait; got != c.want {
			t.Errorf("after %v the grant waits %v; want %v", c.after, got, c.want)
		}
	}
}
