package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/net/callnet"
)

const (
	maxResponseBytes = 64 << 20
	// passOver is how long a node that could not be reached is asked last.
	passOver = 3 * time.Second
	// passOverNew is the same for one that never answered: its address may be one that
	// clients cannot reach at all.
	passOverNew = time.Minute
	// maxMet bounds how many nodes are asked that nobody configured, when those do not answer.
	maxMet = 4
	// maxLeaders bounds what is remembered of leaders; beyond it all is learned anew.
	maxLeaders = 100_000
	// heardFor is how long a node that answered is taken to be there.
	heardFor = 5 * time.Second
	// askedFor bounds the question whether a node is there, while there are others.
	askedFor = time.Second
	// quietFor is how long nothing may come from a node that has a call to answer before it is
	// asked whether it is there, and how long it has to say so: one that is merely busy does.
	quietFor = 2 * time.Second
)

// node is an address and the calls it takes.
type node struct {
	address string // base URL
	pubsub  tapedeckv1connect.PubSubServiceClient
	admin   tapedeckv1connect.AdminServiceClient
	frames  *callnet.Transport // nil: all calls go by HTTP

	clusterService tapedeckv1connect.ClusterServiceClient
	auth           tapedeckv1connect.AuthServiceClient
	schedule       tapedeckv1connect.ScheduleServiceClient
	redrive        tapedeckv1connect.RedriveServiceClient
	deadLetters    tapedeckv1connect.DeadLetterServiceClient
	groups         tapedeckv1connect.GroupServiceClient
	recovery       tapedeckv1connect.RecoveryServiceClient
	accessRecovery tapedeckv1connect.AccessRecoveryServiceClient
	groupOffsets   tapedeckv1connect.GroupOffsetServiceClient
	tail           tapedeckv1connect.TailServiceClient
	delivery       tapedeckv1connect.DeliveryServiceClient

	endpoint *identityEndpoint
	insecure error // why the token must not be sent here

	// Guarded by nodes.mu:
	badTill  time.Time
	heardAt  time.Time // its last answer
	silentAt time.Time // the last time that it did not answer
	// responsive ends when the node is found to hang, and is then replaced.
	responsive context.Context
	hangs      context.CancelFunc

	asking chan struct{} // a semaphore, held during a health check
}

// nodes chooses whom to ask.
type nodes struct {
	http   *http.Client
	scheme string
	shut   bool // only seeds are asked, never leaders directly

	token      *bearerToken
	cluster    *clusterIdentity
	configured []string // base URLs that the user gave
	ownHTTP    bool     // http is defaultHTTP
	wrap       clientinfo.TransportWrapper

	mu      sync.Mutex
	seeds   []*node // as configured
	known   map[string]*node
	leaders map[partitionKey]*node
	nearest map[memberKey]*node // who has what a member reads
	next    int                 // of seeds, asked first
	met     []*node             // the first that answers told of, asked last
}

type memberKey struct{ subscription, member string }

type partitionKey struct {
	topic     string
	partition uint32
}

func newNodes(cfg Config, cluster *clusterIdentity, configured []string) (*nodes, error) {
	if len(cfg.Addresses) == 0 {
		return nil, fmt.Errorf("no address: specify at least one node, such as http://127.0.0.1:7070")
	}
	n := &nodes{http: userHTTP(cfg.HTTP), shut: cfg.NoDirect, token: cfg.token,
		known: map[string]*node{}, leaders: map[partitionKey]*node{}, nearest: map[memberKey]*node{},
		cluster: cluster, configured: configured, wrap: cfg.wrap}
	if n.ownHTTP = n.http == nil; n.ownHTTP {
		n.http = defaultHTTP(cfg)
	} else if cfg.Dial != nil {
		return nil, errors.New("both Config.HTTP and Config.Dial are set: put the dialer in the HTTP client's transport")
	}
	if err := cfg.applyTLS(n.http); err != nil {
		return nil, err
	}
	for _, a := range cfg.Addresses {
		base, scheme, err := cfg.seedURL(a)
		if err != nil {
			return nil, err
		}
		if n.scheme == "" {
			n.scheme = scheme
		}
		if configured == nil {
			n.configured = append(n.configured, base)
		}
		if err := n.at(base).insecure; err != nil {
			return nil, invalidToken(err)
		}
		n.seeds = append(n.seeds, n.at(base))
	}
	n.met = nil
	return n, nil
}

// baseURL completes host:port to a URL.
func baseURL(address string) (base, scheme string, err error) {
	if !strings.Contains(address, "://") {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return "", "", fmt.Errorf("address %q has no port; write host:port, such as 127.0.0.1:7070", address)
		}
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return "", "", fmt.Errorf("address %q is neither host:port nor http://host:port", address)
	}
	return strings.TrimSuffix(u.String(), "/"), u.Scheme, nil
}

// dial opens a connection. Its errors are dial errors of package net, which tell callers that nothing was sent.
func (cfg Config) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if cfg.Dial == nil {
		return (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext(ctx, network, address)
	}
	conn, err := cfg.Dial(ctx, network, address)
	if op, ok := errors.AsType[*net.OpError](err); err != nil && (!ok || op.Op != "dial") {
		err = &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return conn, err
}

// defaultHTTP keeps connections alive and one request per connection:
// HTTP/1.1 beats h2c for unary calls. Batches are packed already.
func defaultHTTP(cfg Config) *http.Client {
	dial := cfg.dial
	if cfg.Dial != nil {
		dial = dialUser("Config.Dial", dial)
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Client{Transport: &http.Transport{
		DialContext:         dial,
		MaxIdleConnsPerHost: 256,
		IdleConnTimeout:     90 * time.Second,
		TLSHandshakeTimeout: 5 * time.Second,
		DisableCompression:  true,
		Protocols:           protocols,
		ReadBufferSize:      64 << 10,
		WriteBufferSize:     64 << 10,
	}}
}

// at returns the node of a base URL; callers hold mu, or are alone.
func (n *nodes) at(base string) *node {
	if known := n.known[base]; known != nil {
		return known
	}
	authorization, insecure := n.token.HeaderFor(base)
	endpoint := n.cluster.Endpoint(base, identityOptions{
		Configured: slices.Contains(n.configured, base), HTTP: n.http, OwnTransport: n.ownHTTP, Authorization: authorization,
	})
	plain := connecthttp.NewTransport(progressReporter{proxyFilter{endpoint}}, base,
		connecthttp.WithCompressors(), connecthttp.WithReadMaxBytes(maxResponseBytes))
	over := func(t connect.Transport) *connect.Client {
		if n.wrap != nil {
			t = n.wrap(t)
		}
		return connect.NewClient(endpoint.Guard(t))
	}
	made := &node{address: base, endpoint: endpoint, insecure: insecure, asking: make(chan struct{}, 1)}
	made.responsive, made.hangs = context.WithCancel(context.Background())
	made.admin = tapedeckv1connect.NewAdminServiceClient(over(plain))
	made.clusterService = tapedeckv1connect.NewClusterServiceClient(over(plain))
	made.auth = tapedeckv1connect.NewAuthServiceClient(over(plain))
	made.schedule = tapedeckv1connect.NewScheduleServiceClient(over(plain))
	made.redrive = tapedeckv1connect.NewRedriveServiceClient(over(plain))
	made.deadLetters = tapedeckv1connect.NewDeadLetterServiceClient(over(plain))
	made.recovery = tapedeckv1connect.NewRecoveryServiceClient(over(plain))
	made.accessRecovery = tapedeckv1connect.NewAccessRecoveryServiceClient(over(plain))
	made.groups = tapedeckv1connect.NewGroupServiceClient(over(plain))
	made.groupOffsets = tapedeckv1connect.NewGroupOffsetServiceClient(over(plain))
	made.tail = tapedeckv1connect.NewTailServiceClient(over(plain))
	made.delivery = tapedeckv1connect.NewDeliveryServiceClient(over(plain))
	framed := n.ownHTTP && !n.shut // a proxy may not let an upgrade through
	if u, err := url.Parse(base); err == nil && framed && endpoint.Dials() && u.Path == "" {
		port := u.Port()
		if port == "" {
			port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
		}
		made.frames = &callnet.Transport{
			Address: net.JoinHostPort(u.Hostname(), port), MaxBytes: maxResponseBytes, Other: plain,
			Dial: endpoint.Dial, Header: endpoint.Header, Authorization: authorization,
		}
		plain = made.frames
	}
	made.pubsub = tapedeckv1connect.NewPubSubServiceClient(over(plain))
	n.known[base] = made
	if len(n.met) < maxMet {
		n.met = append(n.met, made)
	}
	return made
}

// closeIdle closes the connections without a call.
func (n *nodes) closeIdle() {
	n.http.CloseIdleConnections()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, x := range n.known {
		x.closeIdle()
	}
}

func (x *node) closeIdle() {
	x.endpoint.CloseIdleConnections()
	if x.frames != nil {
		x.frames.CloseIdleConnections()
	}
}

// order lists the nodes to ask, best first.
func (n *nodes) order(r session.Route) []*node {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	var good, bad []*node
	add := func(x *node) {
		for _, y := range append(good, bad...) {
			if x == y {
				return
			}
		}
		if now.Before(x.badTill) {
			bad = append(bad, x)
		} else {
			good = append(good, x)
		}
	}
	if r.HasPartition {
		if leader := n.leaders[partitionKey{r.Topic, uint32(r.Partition)}]; leader != nil {
			add(leader)
		}
	}
	if near := n.nearest[memberOf(r)]; near != nil {
		add(near)
	}
	for i := range n.seeds {
		add(n.seeds[(n.next+i)%len(n.seeds)])
	}
	for _, x := range n.met {
		add(x)
	}
	return append(good, bad...)
}

// failed notes that a node did not answer: others are asked first for a while.
func (n *nodes) failed(x *node) {
	x.closeIdle() // each connection would have to fail by itself
	n.mu.Lock()
	defer n.mu.Unlock()
	x.silentAt = time.Now()
	if x.badTill = x.silentAt.Add(passOver); x.heardAt.IsZero() || x.endpoint.Mismatch() != nil {
		x.badTill = x.silentAt.Add(passOverNew)
	}
	maps.DeleteFunc(n.leaders, func(_ partitionKey, leader *node) bool { return leader == x })
	maps.DeleteFunc(n.nearest, func(_ memberKey, near *node) bool { return near == x })
	if n.seeds[n.next] == x {
		n.next = (n.next + 1) % len(n.seeds)
	}
}

// blind notes that a node answered, but could not reach who had to decide. It may be cut
// off from the others, or out of the cluster: the next try is made elsewhere.
func (n *nodes) blind(x *node, r session.Route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if k := (partitionKey{r.Topic, uint32(r.Partition)}); r.HasPartition && n.leaders[k] == x {
		delete(n.leaders, k)
	}
	if k := memberOf(r); n.nearest[k] == x {
		delete(n.nearest, k)
	}
	if n.seeds[n.next] == x {
		n.next = (n.next + 1) % len(n.seeds)
	}
}

func (n *nodes) succeeded(x *node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	x.badTill, x.heardAt = time.Time{}, time.Now()
}

func (n *nodes) heard(x *node, within time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Since(x.heardAt) < within
}

func (n *nodes) silentSince(x *node, t time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return x.silentAt.After(t)
}

// there says whether a node answers at all. A node that hangs, with its machine up,
// takes connections and requests and would hold a call until its time is over; what it
// was sent may have had its effect, so the next node could not be asked. Hence a node
// that was not heard of for a while is first asked for nothing: any answer will do.
func (n *nodes) there(ctx context.Context, x *node) bool {
	return n.answers(ctx, x, heardFor, askedFor)
}

// answers says whether a node was heard of within some time, or is when it is asked.
func (n *nodes) answers(ctx context.Context, x *node, within, patience time.Duration) bool {
	if n.heard(x, within) {
		return true
	}
	came := time.Now()
	select {
	case x.asking <- struct{}{}:
		defer func() { <-x.asking }()
	case <-ctx.Done():
		return false
	}
	if n.heard(x, within) { // by who asked before
		return true
	}
	if n.silentSince(x, came) { // or not: one after the other, many calls would wait for minutes
		return false
	}
	short, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req, err := http.NewRequestWithContext(short, http.MethodGet, x.address+"/healthz", nil)
	if err != nil {
		return true // the call itself will say so
	}
	resp, err := n.http.Do(req)
	if err != nil {
		if ctx.Err() != nil { // it is the caller's time that is over
			return false
		}
		timedOut := short.Err() != nil
		if timedOut && n.heard(x, patience) { // the link is busy
			return true
		}
		n.failed(x)
		if timedOut && patience >= quietFor {
			n.endWatched(x)
		}
		return false
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 4<<10))
	_ = resp.Body.Close()
	n.succeeded(x)
	return true
}

// watched makes a call at a node and gives it up if the node hangs meanwhile: it would last until
// its time is over, and a consumer that waits for messages has a lot. Whoever uses this asks
// again, in a way that what had its effect has none again.
func watched[T any](ctx context.Context, n *nodes, x *node, f func(context.Context) (T, error)) (T, error) {
	ctx, give := context.WithCancelCause(ctx)
	defer give(nil)
	giveUp := func() {
		give(&Error{Code: connect.CodeUnavailable, Message: x.address + " accepts connections but does not respond",
			hung: true})
	}
	defer n.onHang(x, giveUp)()
	watch := time.AfterFunc(quietFor, func() {
		for n.answers(ctx, x, quietFor, quietFor) {
			if !sleep(ctx, n.untilQuiet(x)) {
				return
			}
		}
		giveUp()
	})
	defer watch.Stop()
	got, err := f(ctx)
	var hangs *Error
	if err != nil && errors.As(context.Cause(ctx), &hangs) {
		err = hangs
	}
	return got, err
}

// untilQuiet returns the time until nothing will have come from a node for quietFor.
func (n *nodes) untilQuiet(x *node) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return max(time.Until(x.heardAt.Add(quietFor)), quietFor/10)
}

// onHang calls f if another call finds that the node hangs. A heartbeat that began later would otherwise hold up
// its subscriber for longer.
func (n *nodes) onHang(x *node, f func()) (stop func() bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return context.AfterFunc(x.responsive, f)
}

// endWatched gives up all watched calls at a node.
func (n *nodes) endWatched(x *node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	x.hangs()
	x.responsive, x.hangs = context.WithCancel(context.Background())
}

// mayKnowBetter says whether a node is asked as a partition's leader, or while that
// one is not known. Otherwise the leader is known and could not be reached.
func (n *nodes) mayKnowBetter(x *node, topic string, partition uint32) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	leader := n.leaders[partitionKey{topic, partition}]
	return !n.shut && (leader == nil || leader == x)
}

// learn notes where a partition's leader serves; empty: it is not known.
func (n *nodes) learn(topic string, partition uint32, address string) {
	if n.shut {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	k := partitionKey{topic, partition}
	base, _, err := baseURL(n.scheme + "://" + address)
	if address == "" || err != nil {
		delete(n.leaders, k)
		return
	}
	if len(n.leaders) >= maxLeaders || len(n.known) >= maxLeaders {
		clear(n.leaders)
	}
	n.leaders[k] = n.at(base)
}

// approach notes which node has what a member reads, as an answer said.
func (n *nodes) approach(subscription, member, address string) {
	base, _, err := baseURL(n.scheme + "://" + address)
	if n.shut || err != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.nearest) >= maxLeaders || len(n.known) >= maxLeaders {
		clear(n.nearest)
	}
	n.nearest[memberKey{subscription, member}] = n.at(base)
}

// leave forgets what was noted of a member that is gone.
func (n *nodes) leave(subscription, member string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.nearest, memberKey{subscription, member})
}

func memberOf(r session.Route) memberKey { return memberKey{r.Subscription, string(r.Member)} }

func (n *nodes) learnTopic(topic string, partitions []*tapedeckv1.PartitionInfo) {
	for _, p := range partitions {
		if p.GetLeaderAddress() != "" {
			n.learn(topic, p.GetPartition(), p.GetLeaderAddress())
		}
	}
}
