package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/internal/session"
)

// Config says where the cluster is. Zero fields take the default.
type Config struct {
	// Addresses are some of the cluster's nodes, as host:port or URL.
	Addresses []string
	// HTTP makes the requests, all of them. By default it is a client with HTTP/1.1
	// keep-alive, and what producers and subscribers ask goes over connections of its
	// own to nodes that take them, in less time.
	HTTP *http.Client
	// NoDirect sends every request to Addresses and never straight to a
	// partition's leader: for a cluster behind a proxy or port-forward.
	NoDirect bool
	// CallTimeout bounds a call whose context has no deadline, 10 s.
	CallTimeout time.Duration
	// WaitForReady lets a program start during an outage: NewProducer and Subscribe retry transient
	// errors until their context ends. By default they fail if no node can be reached, or after CallTimeout.
	WaitForReady bool
	// ClusterID is the id of the cluster to use. By default the client uses the cluster
	// of the first address that responds. In both cases it never switches to another.
	ClusterID string
	// Rack is the rack or zone of this process, as in the nodes' --rack. Subscribers and
	// streams then read from in-sync replicas in that rack where possible.
	Rack string
	// TLS and TLSFiles each turn on TLS: host:port then means https, and an http URL is an error.
	// The files override TLS and are read again for each connection, so they can be renewed in place.
	// Neither can be combined with HTTP.
	TLS      *tls.Config
	TLSFiles TLSFiles
	// Token is a bearer token. TokenFile names a file that holds one and may be replaced at any time.
	// TokenSource is called before each request, never concurrently; it should cache its token and
	// renew it before it expires. While a call of it takes more than a second, other requests use
	// the previous token. Set at most one of the three.
	Token       string
	TokenFile   string
	TokenSource func(context.Context) (string, error)
	// AllowPlaintextToken permits sending the token without TLS to an address other than loopback.
	AllowPlaintextToken bool
	token               *bearerToken // made by New
	// Dial opens the connections to nodes, for example through a tunnel. The default is TCP.
	// The connections must support deadlines.
	// It cannot be combined with HTTP, whose transport does its own dialing.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	wrap    clientinfo.TransportWrapper // may be nil
	observe clientinfo.HandlerObserver  // may be nil
}

func init() {
	clientinfo.WrapTransports = func(config any, wrap clientinfo.TransportWrapper) { config.(*Config).wrap = wrap }
	clientinfo.ObserveHandlers = func(config any, o clientinfo.HandlerObserver) { config.(*Config).observe = o }
}

// Client speaks to one cluster. It is safe for concurrent use.
type Client struct {
	cfg     Config
	nodes   *nodes
	start   time.Time
	silence time.Duration // of a stream, after which its node is given up

	scheduleProducers producerPool
	acceptsIDs        atomic.Bool // a node has said that the cluster deduplicates by message ID

	producers   openSet[*Producer]   // see Shutdown
	subscribers openSet[*Subscriber] // those that are consuming
}

// New makes a client. It does not connect yet.
func New(cfg Config) (*Client, error) {
	if err := checkTimeLimit("CallTimeout", cfg.CallTimeout); err != nil {
		return nil, fromModel(err, false)
	}
	cfg.CallTimeout = min(cmp.Or(cfg.CallTimeout, 10*time.Second), forever)
	cluster, err := newClusterIdentity(cfg.ClusterID)
	if err != nil {
		return nil, &Error{Code: connect.CodeInvalidArgument, Field: "ClusterID", Message: err.Error()}
	}
	if cfg.token, err = newBearerSource(cfg.Token, cfg.TokenFile, cfg.TokenSource, cfg.AllowPlaintextToken); err != nil {
		return nil, invalidToken(err)
	}
	return newClientOf(cfg, cluster, nil)
}

// newClientOf makes a client of a cluster. configured lists the base URLs that the
// user gave; nil means cfg.Addresses.
func newClientOf(cfg Config, cluster *clusterIdentity, configured []string) (*Client, error) {
	n, err := newNodes(cfg, cluster, configured)
	if err != nil {
		return nil, err
	}
	return &Client{cfg: cfg, nodes: n, start: time.Now(), silence: streamSilence}, nil
}

func (c *Client) now() model.Mono { return model.Mono(time.Since(c.start)) }

// ask makes one attempt at one node, or at the next ones as long as nothing was
// sent: what was sent may have had its effect, and asking again is the caller's
// decision.
func ask[T any](ctx context.Context, c *Client, r session.Route, f func(context.Context, *node) (T, error),
) (T, *Error) {
	var zero T
	var last *Error
	unverified := false
	began, order, asked := time.Now(), c.nodes.order(r), 0
	for i, n := range order {
		if ctx.Err() == nil {
			asked = i + 1
		}
		if len(order) > 1 && i < len(order)-1 && !c.nodes.there(ctx, n) {
			continue
		}
		started := ctx.Err() == nil
		got, err := withToken(ctx, c, n, f)
		if err == nil {
			c.nodes.succeeded(n)
			return got, nil
		}
		last = wrap(err)
		unverified = unverified || last.unverified
		last.unverified = unverified
		switch last.Reason {
		case ReasonNotLeader:
			if r.HasPartition {
				c.nodes.learn(r.Topic, uint32(r.Partition), last.leaderAddress)
			}
		case ReasonNoLeader, ReasonUnknownOutcome:
			c.nodes.blind(n, r)
		}
		if unreachable(last) && !errors.Is(ctx.Err(), context.Canceled) {
			if asked > i {
				c.nodes.failed(n) // one whose answer did not come in time, too
			}
			switch {
			case last.Reason != "" || last.hung || last.fromProxy:
			case errors.Is(ctx.Err(), context.DeadlineExceeded):
				last.Message = silence(order[:asked], time.Since(began))
			default:
				last.Message = "the connection to " + n.address + " broke: " + last.Message
			}
			last.Maybe = last.Reason == ""
		} else if started && last.Reason == "" && (last.Code == connect.CodeCanceled || unreachable(last)) {
			last.Maybe = true // canceled in flight
		}
		if last.Reason != ReasonNotSent || ctx.Err() != nil {
			return zero, last
		}
	}
	return zero, cmp.Or(c.nodes.wrongCluster(), last)
}

// silence says who did not answer, and for how long.
func silence(asked []*node, d time.Duration) string {
	if len(asked) == 0 {
		return "the deadline passed before the request was sent"
	}
	addresses := make([]string, len(asked))
	for i, n := range asked {
		addresses[i] = n.address
	}
	return fmt.Sprintf("no response from %s within %v", strings.Join(addresses, ", "), d.Round(100*time.Millisecond))
}

// unreachable says that the node itself did not answer, or not in time.
func unreachable(e *Error) bool {
	if _, isFromNode := errtext.FromServer(e.cause); isFromNode {
		return e.Reason == ReasonNotSent // rejected by another cluster
	}
	switch e.Code {
	case connect.CodeUnavailable, connect.CodeDeadlineExceeded, connect.CodeUnknown, connect.CodeInternal:
		return e.Reason == "" || e.Reason == ReasonNotSent
	}
	return false
}

// carry is send with the error as a session takes it.
func (c *Client) carry(ctx context.Context, s session.Send) (call.ClientResult, *model.Error) {
	result, err := c.send(ctx, s)
	return result, err.model()
}

// send makes a session's request. A node that does not lead may send it on to the
// one that does, once: two nodes that each take the other for the leader would
// play ball with it.
func (c *Client) send(ctx context.Context, s session.Send) (call.ClientResult, *Error) {
	ctx, cancel := context.WithTimeout(ctx, s.Deadline)
	defer cancel()
	stay := true
	at := func(ctx context.Context, n *node) (call.ClientResult, error) {
		return watched(ctx, c.nodes, n, func(ctx context.Context) (call.ClientResult, error) {
			return c.invoke(ctx, n, s.Call, stay)
		})
	}
	result, err := ask(ctx, c, s.Route, at)
	if err != nil && err.Reason == ReasonNotLeader {
		stay = false
		result, err = ask(ctx, c, s.Route, at)
	}
	if err == nil {
		return result, nil
	}
	if ctx.Err() != nil && err.Reason == "" {
		return nil, &Error{Code: connect.CodeDeadlineExceeded, Message: fmt.Sprintf("no response within %v", s.Deadline)}
	}
	return nil, err
}

// do makes a call of a person's or a program's: again after refusals that a
// moment heals, until the context ends.
func do[T any](ctx context.Context, c *Client, r session.Route, f func(context.Context, *node) (T, error)) (T, error) {
	return insist(ctx, c, r, f, func(*Error) bool { return false })
}

// repeat is do for what may be made twice: whoever reads, or creates the same again. It goes
// on, at another node, also when an answer was lost or a node stops.
func repeat[T any](ctx context.Context, c *Client, r session.Route, f func(context.Context, *node) (T, error),
) (T, error) {
	attempt := f
	if len(c.nodes.order(r)) > 1 { // a node that goes silent must not use up the whole deadline
		attempt = func(ctx context.Context, n *node) (T, error) {
			return watched(ctx, c.nodes, n, func(ctx context.Context) (T, error) { return f(ctx, n) })
		}
	}
	return insist(ctx, c, r, attempt, func(*Error) bool { return true })
}

func insist[T any](ctx context.Context, c *Client, r session.Route, f func(context.Context, *node) (T, error),
	heals func(*Error) bool) (T, error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.cfg.CallTimeout)
		defer cancel()
	}
	var refusal *Error
	began := time.Now()
	end, _ := ctx.Deadline()
	for attempt := 1; ; attempt++ {
		short := time.Until(end) < shortAttempt
		got, err := ask(ctx, c, r, f)
		if err == nil {
			return got, nil
		}
		again := !err.endsCall() && (session.Refused(err.model()) || heals(err))
		err.Maybe = err.Maybe || refusal != nil && refusal.Maybe // any attempt may have taken effect
		if refusal != nil && err.Reason == "" && ctx.Err() != nil {
			refusal.Maybe = err.Maybe
			return got, refusal // says more than that the time is over
		}
		if refusal == nil || refusal.Reason == "" || !short || !timedOut(err) {
			refusal = err
		}
		refusal.Maybe = err.Maybe
		// A distant deadline does not make a call wait out a long outage.
		hasTriedEnough := attempt >= minAttempts && time.Since(began) >= c.cfg.CallTimeout
		wait := err.backoff(attempt)
		if !again || hasTriedEnough || time.Until(end) <= wait || !sleep(ctx, wait) {
			return got, refusal
		}
	}
}

// minAttempts is how often a call is made if its deadline allows, even beyond Config.CallTimeout.
const minAttempts = 20

// A retry that has less time than shortAttempt can time out on a healthy leader.
// Such a timeout does not replace the reason that an earlier attempt reported.
const shortAttempt = time.Second

// timedOut reports whether e can mean that the leader did not respond before the deadline.
func timedOut(e *Error) bool {
	return e.Reason == ReasonNoLeader || e.Reason == "" && e.Code == connect.CodeDeadlineExceeded
}

func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

func randomName(prefix string) string { return fmt.Sprintf("%s-%016x", prefix, rand.Uint64()) }
