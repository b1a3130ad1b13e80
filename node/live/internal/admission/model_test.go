package admission

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const modelLimit, modelReserve = 32 * mib, 4 * mib

// Clients take, await and return bytes, and any wait can be canceled. The budget counts what they hold, gives
// nobody more than its share, and lets nobody wait who fits.
func TestBudgetAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			m := &budgetModel{t: t, budget: newBudget(modelLimit, modelReserve)}
			for _, client := range []string{"a", "a", "a", "a", "b", "b", "c"} {
				m.holders = append(m.holders, &holder{m: m, client: client, hold: m.budget.Hold(engine.Principal(client))})
			}
			onHolder := func(action func(*holder)) func(*rapid.T) {
				return func(t *rapid.T) { action(m.holders[rapid.IntRange(0, len(m.holders)-1).Draw(t, "holder")]) }
			}
			for _, h := range m.holders { // so that the budget is nearly full from the start
				h.await()
			}
			t.Repeat(map[string]func(*rapid.T){
				"take":    onHolder((*holder).take),
				"await":   onHolder((*holder).await),
				"return":  onHolder((*holder).returnSome),
				"give up": onHolder((*holder).giveUp),
				"settle":  func(*rapid.T) { m.settle() },
				"":        func(*rapid.T) { m.pass(rapid.SampledFrom([]time.Duration{0, grantDelay}).Draw(t, "pause")) },
			})
			for _, h := range m.holders {
				h.giveUp()
				h.hold.Release()
				h.bytes = 0
			}
			if b := m.budget; b.Load() != 0 || len(b.held)+len(b.queued)+len(b.waiters) != 0 {
				t.Fatalf("left over: %+v", b)
			}
		})
	})
}

type budgetModel struct {
	t       *rapid.T
	budget  *Budget
	holders []*holder
	waiting []*holder // in order of arrival
}

// holder is a request with the model of its hold.
type holder struct {
	m      *budgetModel
	client string
	hold   *Hold
	bytes  int

	// These are set during Await.
	awaited int
	cancel  context.CancelFunc
	granted chan bool
}

var anySize = rapid.SampledFrom([]int{1, SmallRequestBytes, mib, 3 * mib, 8 * mib, 16 * mib})

// used returns the bytes of all clients, and those of one.
func (m *budgetModel) used(client string) (all, own int) {
	for _, h := range m.holders {
		all += h.bytes
		if h.client == client {
			own += h.bytes
		}
	}
	return all, own
}

// fits is the rule in Budget's comment: a client may hold four times the bytes that remain free of 5/4 of the limit.
func (h *holder) fits(bytes int) bool {
	limit := modelLimit
	if h.bytes+bytes > SmallRequestBytes {
		limit -= modelReserve
	}
	all, own := h.m.used(h.client)
	return own+bytes <= 4*(limit*5/4-all-bytes)
}

// mayYield reports whether the client holds so much that contention can refuse it bytes that fit.
func (h *holder) mayYield(bytes int) bool {
	_, own := h.m.used(h.client)
	return h.bytes+bytes > SmallRequestBytes && own-h.bytes >= (modelLimit-modelReserve)/2
}

func (h *holder) keepsOrder() bool { return h.bytes == 0 && h.awaited > SmallRequestBytes }

func (h *holder) isQueuedBehind(earlier []*holder) bool {
	isAhead := func(other *holder) bool { return other.client == h.client && other.keepsOrder() }
	return h.keepsOrder() && slices.ContainsFunc(earlier, isAhead)
}

func (h *holder) take() {
	if h.awaited > 0 {
		return
	}
	bytes := anySize.Draw(h.m.t, "bytes")
	taken, fits := h.hold.Take(bytes), h.fits(bytes)
	if taken != fits && (taken || !h.mayYield(bytes)) {
		h.m.t.Fatalf("Take(%d) is %v with %d bytes in use", bytes, taken, h.m.budget.Load())
	}
	if taken {
		h.bytes += bytes
	}
}

func (h *holder) await() {
	if h.awaited > 0 {
		return
	}
	bytes, granted := anySize.Draw(h.m.t, "bytes"), make(chan bool, 1)
	ctx, cancel := context.WithCancel(h.m.t.Context())
	h.awaited, h.cancel, h.granted = bytes, cancel, granted
	h.m.waiting = append(h.m.waiting, h)
	go func() { granted <- h.hold.Await(ctx, bytes, bytes) }()
	h.m.pass(0)
}

func (h *holder) returnSome() {
	if h.awaited > 0 {
		return
	}
	bytes := anySize.Draw(h.m.t, "bytes")
	h.hold.Return(bytes)
	h.bytes -= min(bytes, h.bytes)
}

func (h *holder) giveUp() {
	if h.awaited > 0 {
		h.cancel()
		h.m.pass(0)
		if rapid.Bool().Draw(h.m.t, "settle") {
			h.m.settle()
		}
	}
}

// pass lets time pass, and checks the waits that have ended.
func (m *budgetModel) pass(d time.Duration) {
	<-time.After(d) // virtual time
	synctest.Wait()
	var waiting, granted []*holder
	for _, h := range m.waiting {
		if len(h.granted) == 0 {
			waiting = append(waiting, h)
			continue
		}
		if <-h.granted {
			if !h.fits(h.awaited) || h.isQueuedBehind(waiting) {
				m.t.Fatalf("%s got %d bytes that do not fit, or out of turn", h.client, h.awaited)
			}
			granted = append(granted, h)
		} else {
			h.awaited = 0
		}
	}
	for _, h := range granted { // only now, because the order of the grants is unknown
		h.bytes += h.awaited
		h.awaited = 0
	}
	m.waiting = waiting
	if all, _ := m.used(""); m.budget.Load() != int64(all) {
		m.t.Fatalf("%d bytes are in use, want %d", m.budget.Load(), all)
	}
}

// settle lets past refusals expire. A waiter that fits may then yield only to one that does not.
func (m *budgetModel) settle() {
	m.pass(grantDelay)
	for range 3 {
		m.pass(contentionPeriod)
	}
	for i, h := range m.waiting {
		isContended := slices.ContainsFunc(m.waiting, func(other *holder) bool { return !other.fits(other.awaited) })
		yields := isContended && h.keepsOrder() && h.mayYield(h.awaited)
		if h.fits(h.awaited) && !yields && !h.isQueuedBehind(m.waiting[:i]) {
			m.t.Fatalf("%s waits for %d bytes that fit", h.client, h.awaited)
		}
	}
}

// The body of a stream can break off, be unauthorized or exceed the budget at any message, and its handler can
// panic. No byte is read without being charged, and the request gives everything back.
func TestRequestThatFailsAnywhereReturnsItsCharge(t *testing.T) {
	sizes := rapid.SampledFrom([]int{1, SmallRequestBytes / 2, 2 * SmallRequestBytes})
	text := strings.Repeat("x", mib)
	rapid.Check(t, func(t *rapid.T) {
		c := New(Budgets{RequestBytes: mib})
		others := int64(rapid.IntRange(0, mib).Draw(t, "bytes of other requests"))
		c.Requests.Hold(engine.Principal("other")).Force(int(others))
		isAuthorized := rapid.Bool().Draw(t, "authorized")
		handler := c.Counted(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			AuthorizeLarge(r.Context(), func() *model.Error {
				if isAuthorized {
					return nil
				}
				return model.Errorf(model.PermissionDenied, "denied")
			})
			charge := c.NewCharge(r.Context())
			defer charge.Release()
			for _, size := range rapid.SliceOfN(sizes, 0, 6).Draw(t, "messages") {
				err := charge.ReceiveNext(func() error {
					_, err := io.Copy(io.Discard, io.LimitReader(r.Body, int64(size)))
					return err
				})
				if err != nil {
					return
				}
				if held := c.Requests.Load() - others; held != int64(size) {
					t.Fatalf("a message of %d bytes is charged %d", size, held)
				}
				if size > SmallRequestBytes && !isAuthorized {
					t.Fatalf("%d bytes were read without authorization", size)
				}
				if charge.Add(size) != nil {
					return
				}
				if held := c.Requests.Load() - others; held != int64(size) {
					t.Fatalf("a decoded message of %d bytes is charged %d", size, held)
				}
			}
			if rapid.Bool().Draw(t, "panics") {
				_, _ = io.CopyN(io.Discard, r.Body, 100) // in the middle of a message
				panic(http.ErrAbortHandler)
			}
		}))
		body := io.MultiReader(strings.NewReader(text[:rapid.IntRange(0, len(text)).Draw(t, "bytes until it breaks")]),
			iotest.ErrReader(errors.New("connection reset")))
		serveUntilAborted(handler, httptest.NewRequest(http.MethodPost, "/", body))
		if held := c.Requests.Load() - others; held != 0 || c.InProgress() != 0 || len(c.bodies.open) != 0 {
			t.Fatalf("%d bytes, %d requests and %d bodies remain", held, c.InProgress(), len(c.bodies.open))
		}
	})
}

func serveUntilAborted(h http.Handler, r *http.Request) {
	defer func() {
		if cause := recover(); cause != nil && cause != any(http.ErrAbortHandler) {
			panic(cause)
		}
	}()
	h.ServeHTTP(httptest.NewRecorder(), r)
}
