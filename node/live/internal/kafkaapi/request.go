package kafkaapi

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

const (
	// maxParallel bounds the calls that one request makes at a time.
	maxParallel   = 32
	minRetryPause = 10 * time.Millisecond
)

// request is one request in progress. Its methods are safe for concurrent use.
type request struct {
	server *Server
	conn   *conn
	// ctx carries the caller's session. It ends when the client leaves, its token becomes invalid or the node stops.
	ctx      context.Context
	header   frameHeader
	api      api
	clientID string
	body     kmsg.Request

	memory *admission.Hold // of the request itself

	hasReserved bool // the response's memory was reserved before it was built

	response kmsg.Response // nil: none is sent
	fetched  [][][]byte    // the records of a Fetch response, by partition; see spliceRecords
	// copiedBytes is the size of the records that a ShareFetch response copies into its frame.
	copiedBytes int
	closeAfter  *refusal // if set, the connection closes after the response
	appends     []*pendingAppend

	mu            sync.Mutex
	releases      []func()
	usualReleases [8]func()     // the first array of releases
	throttled     time.Duration // by a quota
}

// refusal is the reason for closing a connection.
type refusal struct {
	reason string // a metric label
	err    error
}

// hold keeps a resource until the response is written.
func (r *request) hold(release func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releases = append(r.releases, release)
}

// withContext returns a request for a part of r's work that ends with ctx. It has no body, and its own resources.
func (r *request) withContext(ctx context.Context) *request {
	return &request{server: r.server, conn: r.conn, ctx: ctx, header: r.header}
}

// awaitTurn delays a listing until it may build its response.
func (r *request) awaitTurn() (end func()) {
	if count := configCount(r.body); count > maxUnreservedConfigs {
		r.hasReserved = true
		return r.reserveConfigs(count)
	}
	if !isListing(r.body) {
		return func() {}
	}
	end, err := r.server.node.Control.BeginUnsized(r.ctx, r.header.key.Name())
	if err != nil {
		return func() {} // r.ctx has ended, so the handler's calls fail at once
	}
	return end
}

// chargeResponse counts the encoded response until release is called. It returns nil if there is no room.
func (r *request) chargeResponse(size int) (release func()) {
	control := r.server.node.Control
	if r.hasReserved {
		return control.ChargeResponse(r.ctx, size)
	}
	release, _ = control.ReserveResponse(r.ctx, size)
	return release
}

// awaitsResponse is false only for a Produce request with acks=0.
func (r *request) awaitsResponse() bool {
	produce, ok := r.body.(*kmsg.ProduceRequest)
	return !ok || produce.Acks != 0
}

func (r *request) release() {
	for _, release := range r.releases {
		release()
	}
}

// submit makes a call as the request's principal. wait is the duration of a long poll, or 0.
func submit[T call.ClientResult](ctx context.Context, r *request, c call.Client, wait time.Duration,
) (result T, err *model.Error) {
	answer, err := r.server.node.Call(ctx, c, wait)
	if err != nil {
		return result, r.checkSession(err)
	}
	result, ok := answer.(T)
	if !ok {
		return result, model.Errorf(model.Internal, "%T was answered by %T", c, answer)
	}
	return result, nil
}

// checkSession returns err, and closes the connection if err says that its token is no longer valid.
func (r *request) checkSession(err *model.Error) *model.Error {
	if err.Code == model.Unauthenticated { // the client reconnects, with a new token if it has one
		r.conn.refuse("unauthenticated", err)
	}
	return err
}

// retryThrottled repeats try while it is throttled and there is time, because Kafka clients expect a delay
// where Tapedeck refuses. The delay that a quota caused goes into the response's throttle_time_ms.
func (r *request) retryThrottled(deadline time.Time, try func() *model.Error) *model.Error {
	for delay := time.Duration(0); ; {
		err := try()
		if err == nil || err.Reason != model.ReasonThrottled {
			return err
		}
		pause := max(err.RetryAfter, minRetryPause)
		if delay += pause; strings.HasSuffix(err.Field, "_quota") {
			r.mu.Lock()
			r.throttled = max(r.throttled, delay)
			r.mu.Unlock()
		}
		left := time.Until(deadline)
		if !sleep(r.ctx, min(pause, left)) || pause >= left || r.server.accepting.Err() != nil {
			return err
		}
	}
}

// code counts an error code of the response.
func (r *request) code(c kafka.Code) int16 {
	if c != kafka.None {
		r.server.errors.WithLabelValues(r.header.key.Name(), strconv.Itoa(int(c))).Inc()
	}
	return int16(c)
}

// fail returns the ErrorCode and ErrorMessage fields for err, which may be nil.
func (r *request) fail(err *kafka.Error) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	return r.code(err.Code), new(errtext.Escape(errtext.Shorten(err.Message, 1024), ""))
}

// parallel calls f for each index below n, in order of index and up to maxParallel at a time.
func parallel(n int, f func(i int)) {
	if n == 1 {
		f(0)
		return
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, maxParallel)
	for i := range n {
		slots <- struct{}{}
		running.Go(func() {
			f(i)
			<-slots
		})
	}
	running.Wait()
}

func millis(n int32) time.Duration { return time.Duration(n) * time.Millisecond }
