package admission

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// BodyTimeout is how long the body of a request may take to come, once its header
// is there: a caller that is gone, or never meant to send it, holds a connection
// no longer.
const BodyTimeout = time.Minute

// maxUnheard is how much of a refused request is read all the same: many clients do
// not look for an answer before they have sent everything, and would see a broken
// connection in place of the reason.
const maxUnheard = 64 << 20

// bodies are the requests' bodies that are still coming.
type bodies struct {
	control *Control

	mu      sync.Mutex
	open    map[*body]bool
	refused bool // by a stop: what has not come yet is not waited for
}

// body clears its deadline when it is read: an answer may take longer than that.
type body struct {
	io.ReadCloser
	reservation
	of      *bodies
	control *http.ResponseController
	sent    bool // the caller sends all of it without asking whether it may
	over    bool // the last read failed, or found the end
	unheard bool // nobody keeps what is read
	idle    bool // a request stream is between two messages, without a deadline
	bytes   int  // the part of the hold that the encoded message has; the rest counts until the request ends
}

// bodyKey is where a request's context has its *body.
type bodyKey struct{}

func bodyOf(ctx context.Context) *body {
	x, _ := ctx.Value(bodyKey{}).(*body)
	return x
}

// limited gives a handler's requests a time for their bodies.
func (b *bodies) limited(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body == nil || r.Body == http.NoBody {
			h.ServeHTTP(w, r)
			return
		}
		x := &body{
			ReadCloser: r.Body, of: b, control: http.NewResponseController(w),
			reservation: reservation{hold: b.control.Requests.Hold(engine.ClientOf(r.Context()))},
			sent:        r.ProtoMajor == 1 && r.Header.Get("Expect") == "",
		}
		b.enter(x)
		defer b.leave(x)
		r = r.WithContext(context.WithValue(r.Context(), bodyKey{}, x))
		r.Body = x
		h.ServeHTTP(w, r)
		x.finish()
	})
}

// finish reads what the handler left of a request that is being sent all the same.
func (x *body) finish() {
	x.unheard = true
	x.release()
	if x.sent && !x.over {
		_, _ = io.CopyN(io.Discard, x, maxUnheard)
	}
	x.over = true
}

// Close implements io.Closer.
func (x *body) Close() error {
	x.finish()
	return x.ReadCloser.Close()
}

func (b *bodies) enter(x *body) {
	b.mu.Lock()
	defer b.mu.Unlock()
	until := time.Now().Add(BodyTimeout)
	if b.refused {
		until = time.Unix(1, 0)
	} else {
		if b.open == nil {
			b.open = map[*body]bool{}
		}
		b.open[x] = true
	}
	// Servers that know no deadlines are not this node's.
	_ = x.control.SetReadDeadline(until)
}

// leave ends the watch over a body; what of it was not read keeps its deadline, for
// the server reads on.
func (b *bodies) leave(x *body) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.open, x)
	x.hold.Release()
}

// refuse fails the reads of all bodies that have not come, and of those to come.
func (b *bodies) refuse() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refused = true
	for x := range b.open {
		_ = x.control.SetReadDeadline(time.Unix(1, 0))
	}
}

// Read implements io.Reader.
func (x *body) Read(p []byte) (int, error) {
	n, err := x.ReadCloser.Read(p)
	x.over = x.over || err != nil
	if x.idle && n > 0 {
		x.idle = false
		_ = x.control.SetReadDeadline(time.Now().Add(BodyTimeout))
	}
	if !x.unheard {
		if refusal := x.charge(n); refusal != nil && err == nil {
			return n, refusal
		}
	}
	if err == io.EOF {
		x.of.mu.Lock()
		defer x.of.mu.Unlock()
		if x.of.open[x] {
			delete(x.of.open, x)
			_ = x.control.SetReadDeadline(time.Time{})
		}
	}
	return n, err
}

// charge counts bytes of the encoded message.
func (x *body) charge(bytes int) error {
	err := x.take(bytes)
	if err == nil {
		x.bytes += bytes
	}
	return err
}

// release counts what was read no longer.
func (x *body) release() {
	x.hold.Return(x.bytes)
	x.bytes = 0
}
