package kafkaapi

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

// Config has the fields of live.KafkaConfig, which documents them.
type Config struct {
	Listener         net.Listener
	Advertise        string
	AutoCreateTopics bool
}

// Server serves a node's Kafka listener.
type Server struct {
	cfg         Config
	node        *services.Dispatcher
	credentials *tlsnet.Credentials // nil: plaintext
	listener    net.Listener        // nil: Kafka is off
	apis        map[kmsg.Key]api
	dataDir     string
	names       topicNames

	fetchSessions *fetchSessions
	shareSessions shareSessions
	started       time.Time
	workers       *workers
	// unreservedReads limits the slow reads that may be loading a batch from a local disk.
	unreservedReads chan struct{}

	accepting  context.Context // ends with Drain
	drain      context.CancelFunc
	registered chan struct{} // closed once the catalog has this node's address
	stop       keyRelease    // of all partitions
	handovers  handovers

	transcoders chan struct{} // limits the batches that are decompressed at a time
	referrals   atomic.Uint64 // see otherBroker

	connections                prometheus.Gauge
	requests, errors, refusals *prometheus.CounterVec
}

// Start serves until Drain. Without a listener it only withdraws the address of an earlier run.
func Start(cfg Config, node *services.Dispatcher, credentials *tlsnet.Credentials, files disk.FS) *Server {
	s := &Server{cfg: cfg, node: node, credentials: credentials, apis: apis(), registered: make(chan struct{}),
		dataDir: "memory", transcoders: make(chan struct{}, min(runtime.GOMAXPROCS(0), maxTranscoders))}
	s.started = time.Now()
	s.fetchSessions = newFetchSessions(fetchUsage{Sessions: maxFetchSessions,
		Bytes: int(node.Control.Budgets.FetchSessionBytes)})
	s.unreservedReads = make(chan struct{}, max(1, node.Control.Budgets.ResponseBytes/2/usualBatchBytes))
	if onDisk, ok := files.(interface{ Dir() string }); ok {
		s.dataDir, _ = filepath.Abs(onDisk.Dir()) // it fails only without a working directory
	}
	s.accepting, s.drain = context.WithCancel(node.Engine.Context())
	s.workers = newWorkers(s.accepting)
	node.Engine.Go(s.register)
	if cfg.Listener != nil {
		s.registerMetrics()
		s.listener = node.Control.Conns.Listen(credentials.Listen(cfg.Listener))
		node.Engine.Go(s.accept)
	}
	return s
}

// Drain closes the listener. Each connection closes after the responses that it owes.
func (s *Server) Drain() {
	if s.drain(); s.listener != nil {
		_ = s.listener.Close()
	}
}

func (s *Server) registerMetrics() {
	factory := promauto.With(s.node.Metrics.Registerer)
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return factory.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	s.connections = factory.NewGauge(prometheus.GaugeOpts{
		Name: "tapedeck_kafka_connections", Help: "Open connections of Kafka clients."})
	s.requests = counter("tapedeck_kafka_requests_total", "Kafka requests.", "api")
	s.errors = counter("tapedeck_kafka_errors_total", "Error codes in Kafka responses.", "api", "code")
	s.refusals = counter("tapedeck_kafka_refused_connections_total", "Kafka connections closed by the node.", "reason")

	factory.NewGaugeFunc(prometheus.GaugeOpts{Name: "tapedeck_kafka_fetch_sessions", Help: "Cached fetch sessions."},
		func() float64 { return float64(s.fetchSessions.Stats().Sessions) })
	factory.NewGaugeFunc(prometheus.GaugeOpts{Name: "tapedeck_kafka_fetch_sessions_bytes",
		Help: "Memory charged to fetch sessions."},
		func() float64 { return float64(s.fetchSessions.Stats().Bytes) })
	factory.NewCounterFunc(prometheus.CounterOpts{Name: "tapedeck_kafka_fetch_sessions_evicted_total",
		Help: "Fetch sessions that were removed for lack of room."},
		func() float64 { return float64(s.fetchSessions.Stats().Evicted) })
	factory.NewCounterFunc(prometheus.CounterOpts{Name: "tapedeck_kafka_fetch_sessions_declined_total",
		Help: "Fetch requests that got no new session for lack of room."},
		func() float64 { return float64(s.fetchSessions.Stats().Declined) })
	factory.NewGaugeFunc(prometheus.GaugeOpts{Name: "tapedeck_kafka_share_sessions", Help: "Sessions of share consumers."},
		func() float64 { return float64(s.shareSessions.Len()) })
}

func (s *Server) accept() {
	for s.accepting.Err() == nil {
		socket, err := s.listener.Accept()
		switch {
		case err == nil:
			s.node.Engine.Go(newConn(s, socket).serve)
		case errors.Is(err, net.ErrClosed):
			return
		default: // such as a lack of file descriptors
			s.node.Log.Warn("cannot accept a Kafka connection", "error", err)
			sleep(s.accepting, time.Second)
		}
	}
}

// register brings the catalog's entry for this node in line with its configuration.
func (s *Server) register() {
	e := s.node.Engine
	if e.WaitReady(s.accepting) != nil {
		return
	}
	for warned := false; s.accepting.Err() == nil; sleep(s.accepting, engine.DefaultRetry*5) {
		// A listener registers at every start, because the local catalog may be stale.
		var err *model.Error
		if s.listener != nil || s.listed() {
			_, err = e.Submit(s.accepting, &call.Admin{Request: &call.RegisterBroker{Node: e.ID(), Address: s.cfg.Advertise}}, 0)
		}
		if err == nil {
			s.logAddress()
			close(s.registered)
			return
		}
		if err.Code == model.FailedPrecondition && !warned {
			s.node.Log.Warn("Kafka clients are refused: " + err.Message)
			warned = true
		}
	}
}

func (s *Server) logAddress() {
	if s.listener == nil {
		return
	}
	s.node.Log.Info("serving Kafka clients", "listen", s.cfg.Listener.Addr().String(), "advertise", s.cfg.Advertise)
	for _, b := range s.localBrokers() {
		if b.Address == s.cfg.Advertise && b.Node != s.node.Engine.ID() {
			s.node.Log.Warn("another node advertises the same Kafka address; give each node its own --kafka-advertise",
				"other", b.Node, "advertise", b.Address)
		}
	}
}

// localBrokers returns the brokers in the local catalog.
func (s *Server) localBrokers() []call.BrokerStatus {
	result, _ := s.node.Engine.Submit(s.accepting, &call.GetRouting{}, 0)
	if routing, ok := result.(*call.GetRoutingResult); ok {
		return routing.Brokers
	}
	return nil
}

// listed reports whether the local catalog has a Kafka address for this node.
func (s *Server) listed() bool {
	return slices.ContainsFunc(s.localBrokers(), func(b call.BrokerStatus) bool { return b.Node == s.node.Engine.ID() })
}

// awaitRegistration holds a new connection until metadata responses can name this node.
func (s *Server) awaitRegistration() bool {
	select {
	case <-s.registered:
		return true
	case <-s.accepting.Done():
		return false
	case <-time.After(model.MaxLeaderWait):
		return s.listed() // by an earlier run; partitions can work without a metadata quorum
	}
}

// sleep reports whether d passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
