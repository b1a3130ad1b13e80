package callnet

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

var echo = connect.Spec{Procedure: "/test.Service/Echo"}

// service answers each call with what it was sent, after wait.
type service struct {
	*httptest.Server
	handler  atomic.Pointer[Handler]
	die      func() // ends the handler's connections
	upgrades atomic.Int64
	taken    atomic.Int64 // bytes of requests
	most     atomic.Int64
	wait     func()
}

func serve(t testing.TB) *service {
	s := &service{wait: func() {}}
	calls := connect.NewServer()
	calls.Register(connect.Method{Spec: echo, Handler: s.echo})
	s.start(calls)
	mux := http.NewServeMux()
	mux.HandleFunc(Path, func(w http.ResponseWriter, r *http.Request) {
		s.upgrades.Add(1)
		s.handler.Load().ServeHTTP(w, r)
	})
	connecthttp.Mount(mux, calls)
	s.Server = httptest.NewServer(mux)
	t.Cleanup(func() { s.die(); s.Close() })
	return s
}

// start serves with a new handler, as a node does that was started again.
func (s *service) start(calls *connect.Server) {
	alive, die := context.WithCancel(context.Background())
	s.die = die
	s.handler.Store(&Handler{
		Server: calls, Context: alive, MaxBytes: 64 << 20, Idle: time.Minute, Patience: time.Minute,
		Enter: func() {}, Leave: func() {},
		Take: func(n int) error {
			if now := s.taken.Add(int64(n)); now > s.most.Load() {
				s.most.Store(now)
			}
			return nil
		},
	})
}

func (s *service) echo(_ context.Context, _ connect.Spec, stream connect.ServerStream) error {
	msg := new(wrapperspb.BytesValue)
	if err := stream.Receive(msg); err != nil {
		return err
	}
	s.wait()
	return stream.Send(msg)
}

func (s *service) plain() connect.Transport { return connecthttp.NewTransport(s.Client(), s.URL) }

func (s *service) framed(t testing.TB) *Transport {
	f := &Transport{Address: strings.TrimPrefix(s.URL, "http://"), MaxBytes: 64 << 20, Other: s.plain()}
	t.Cleanup(f.CloseIdleConnections)
	return f
}

func call(t testing.TB, over connect.Transport, text string) {
	t.Helper()
	got := new(wrapperspb.BytesValue)
	err := connect.NewClient(over).CallUnary(t.Context(), echo, wrapperspb.Bytes([]byte(text)), got)
	if err != nil || string(got.GetValue()) != text {
		t.Fatalf("%d bytes for %d: %v", len(got.GetValue()), len(text), err)
	}
}

// until waits for what happens in another goroutine, or in the system.
func until(is func() bool) {
	for range time.Tick(time.Millisecond) {
		if is() {
			return
		}
	}
}

// A small answer must not wait behind a large one, and connections are used again.
func TestCallsUnderWayHaveConnectionsOfTheirOwn(t *testing.T) {
	s := serve(t)
	f := s.framed(t)
	const together = 5
	var inside sync.WaitGroup
	inside.Add(together)
	s.wait = func() { inside.Done(); inside.Wait() }
	var calls sync.WaitGroup
	for range together {
		calls.Go(func() { call(t, f, strings.Repeat("long", 1<<20)) })
	}
	calls.Wait()
	s.wait = func() {}
	for range together {
		call(t, f, "short")
	}
	if n := s.upgrades.Load(); n != together {
		t.Errorf("%d connections for %d calls under way", n, together)
	}
}

// A node that restarts closes its connections; a call made on one could not be made again.
func TestAConnectionClosedMeanwhileIsNotUsed(t *testing.T) {
	s := serve(t)
	f := s.framed(t)
	call(t, f, "before")
	f.mu.Lock()
	idle := f.idle[0]
	f.mu.Unlock()
	s.die()
	s.start(s.handler.Load().Server)
	until(func() bool { return gone(idle.Conn) })
	call(t, f, "after")
	if n := s.upgrades.Load(); n != 2 {
		t.Errorf("%d connections", n)
	}
}

// Some proxies let no upgrade through.
func TestWithoutAnUpgradeCallsGoByHTTP(t *testing.T) {
	s := serve(t)
	asked := 0
	s.Config.Handler = func(inner http.Handler) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == Path {
				asked++
				http.NotFound(w, r)
				return
			}
			inner.ServeHTTP(w, r)
		}
	}(s.Config.Handler)
	f := s.framed(t)
	for range 3 {
		call(t, f, "by HTTP")
	}
	if asked != 1 {
		t.Errorf("asked %d times for an upgrade", asked)
	}
}

func TestWhoIsNotThereCanBeToldFromALostAnswer(t *testing.T) {
	f := &Transport{Address: "127.0.0.1:1"}
	err := connect.NewClient(f).CallUnary(t.Context(), echo, wrapperspb.Bytes(nil), new(wrapperspb.BytesValue))
	var dial *net.OpError
	if connect.CodeOf(err) != connect.CodeUnavailable || !errors.As(err, &dial) || dial.Op != "dial" {
		t.Errorf("%v", err)
	}
}

// Who only says that it will send much must not take the room of those who do.
func TestARequestCountsAsItComes(t *testing.T) {
	s := serve(t)
	c, err := s.framed(t).dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const came = 5
	begun := make([]byte, askBytes+came) // a procedure without a name
	binary.LittleEndian.PutUint32(begun, 60<<20)
	if _, err := c.Write(begun); err != nil {
		t.Fatal(err)
	}
	until(func() bool { return s.taken.Load() > 0 })
	_ = c.Close()
	until(func() bool { return s.taken.Load() == 0 }) // or it counts for good
	if most := s.most.Load(); most != came {
		t.Errorf("%d bytes count, and %d came", most, came)
	}
}

// Whatever comes, a node neither falls over nor waits for what cannot come.
func FuzzServe(f *testing.F) {
	request := func(name, msg string, size int) []byte {
		b := make([]byte, askBytes)
		binary.LittleEndian.PutUint32(b, uint32(size))
		b[askBytes-1] = byte(len(name))
		return append(append(b, name...), msg...)
	}
	f.Add(request(echo.Procedure, "\x0a\x01x", 5+len(echo.Procedure)+3))
	f.Add(request(echo.Procedure, "no message", 5+len(echo.Procedure)+10))
	f.Add(request("/nothing", "", 5+8))
	f.Add(request("longer than all of it", "", 6))
	f.Add(request("", "", 0))
	f.Add([]byte{1, 2, 3})
	s := serve(f)
	f.Fuzz(func(t *testing.T, sent []byte) {
		c, err := s.framed(t).dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Write(sent); err != nil {
			t.Fatal(err)
		}
		if err := c.Conn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
		if _, err := io.Copy(io.Discard, c.in); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the node keeps the connection: %v", err)
		}
	})
}

// BenchmarkCall says what a call costs by either transport, client and node together.
func BenchmarkCall(b *testing.B) {
	s := serve(b)
	for name, over := range map[string]connect.Transport{"http": s.plain(), "frames": s.framed(b)} {
		b.Run(name, func(b *testing.B) {
			client, msg := connect.NewClient(over), wrapperspb.Bytes(make([]byte, 10_000))
			b.ReportAllocs()
			for b.Loop() {
				if err := client.CallUnary(b.Context(), echo, msg, new(wrapperspb.BytesValue)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
