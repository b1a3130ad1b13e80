package connlimit

import (
	"errors"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

type fakeConn struct {
	net.Conn
	closed bool
}

func (c *fakeConn) Close() error {
	c.closed = true
	return nil
}

// fakeListener always has a connection waiting.
type fakeListener struct{ net.Listener }

func (fakeListener) Accept() (net.Conn, error) { return &fakeConn{}, nil }
func (fakeListener) Close() error              { return nil }

func accept(t *testing.T, l *Limiter) *Conn {
	conn, err := l.Listen(fakeListener{}).Accept()
	if err != nil {
		t.Fatal(err)
	}
	return FromContext(l.ConnContext(t.Context(), conn))
}

func closed(c *Conn) bool { return c.conn.(*fakeConn).closed }

func TestNewClientsReplaceOnlyIdleOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(3, 10)
		busy, idle, upgraded := accept(t, l), accept(t, l), accept(t, l)
		for _, c := range []*Conn{busy, idle, upgraded} {
			c.Begin(Client)
		}
		idle.End(Client)
		l.ConnState(upgraded.conn, http.StateHijacked)
		upgraded.SetIdle(true)
		if accept(t, l).Begin(Client) {
			t.Error("a connection was replaced within its grace period")
		}
		<-time.After(Grace) // virtual time
		for i, want := range []bool{true, true, false} {
			if got := accept(t, l).Begin(Client); got != want {
				t.Errorf("client %d admitted: %v", i, got)
			}
		}
		if closed(busy) || !closed(idle) || !closed(upgraded) || idle.Begin(Client) {
			t.Errorf("closed: busy %v, idle %v, upgraded %v", closed(busy), closed(idle), closed(upgraded))
		}
		upgraded.End(Client)
		l.ConnState(idle.conn, http.StateClosed)
		l.ConnState(busy.conn, http.StateClosed)
		if got, want := l.Stats(), (Stats{Open: 4, Clients: 2, Refused: 2, Evicted: 2}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestSilentConnectionsCannotLockOutPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1, 2)
		client, peer, silent := accept(t, l), accept(t, l), accept(t, l)
		client.Begin(Client)
		peer.Begin(Peer)
		start := time.Now()
		if !accept(t, l).Begin(Peer) || time.Since(start) != Grace {
			t.Errorf("the second peer waited for %v", time.Since(start))
		}
		listener := l.Listen(fakeListener{})
		time.AfterFunc(time.Minute, func() { _ = listener.Close() })
		if _, err := listener.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept beyond the limit: %v", err)
		}
		if closed(client) || closed(peer) || !closed(silent) {
			t.Errorf("closed: client %v, peer %v, silent %v", closed(client), closed(peer), closed(silent))
		}
	})
}

func TestOneOwnerCannotKeepAllSlots(t *testing.T) {
	l := New(8, 100)
	admitted := func(owner string, attempts int) (n int) {
		for range attempts {
			c := accept(t, l)
			c.Claim(owner, 0)
			if c.Begin(Client) {
				n++
			} else {
				l.ConnState(c.conn, http.StateClosed)
			}
		}
		return n
	}
	if got := [3]int{admitted("a", 10), admitted("b", 10), admitted("a", 10)}; got != [3]int{8, 4, 0} {
		t.Errorf("a, b and a again got %v connections", got)
	}
}
