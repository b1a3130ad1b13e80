package workload

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Names of the compared systems.
const (
	Tapedeck         = "tapedeck"
	BatchAPI         = "batch-api"   // Tapedeck with PublishBatch and RunBatch
	WithoutIDs       = "without-ids" // Tapedeck, leaving out the IDs of a workload that has them
	Tuned            = "tuned"       // Tapedeck with large buffers, in a workload with default options
	KafkaAPI         = "kafka-api"   // Tapedeck with Kafka's client
	Baseline         = "baseline"
	BaselineKafkaAPI = "baseline-kafka-api" // the baseline with Kafka's client
	Secured          = "secured"            // Tapedeck with TLS, tokens and permissions
	Physical         = "physical"
	NATSAlways       = "nats-always"
	NATSDefault      = "nats-default"
	KafkaFsync       = "kafka-fsync"
	KafkaDefault     = "kafka-default"
)

// Systems lists the systems in the order of the report.
var Systems = []string{Tapedeck, BatchAPI, WithoutIDs, Tuned, KafkaAPI, Baseline, BaselineKafkaAPI, Secured,
	Physical, KafkaFsync, KafkaDefault, NATSAlways, NATSDefault}

// Transports, as arguments of drivers.
const (
	Plaintext = "plaintext"
	TLS       = "tls"
)

// Kinds of workloads. Only the first five run on other brokers.
const (
	publish   = "publish"
	EndToEnd  = "e2e"
	Consume   = "consume"
	Fleet     = "fleet" // many topics and clients, at a low rate each
	Operation = "operation"
	Zipf      = "zipf"
	Behind    = "behind"
	Idle      = "idle"
	Failover  = "failover"
)

const (
	// Replicas is the number of nodes and of replicas.
	Replicas = 3
	// Keys is the number of distinct keys in a topic with several partitions.
	Keys = 10_000
	// filterStride is the number of messages per message that matches the filter.
	filterStride = 10
)

// Spec describes a workload.
type Spec struct {
	Name         string  `json:"name"`
	Kind         string  `json:"kind"`
	Partitions   int     `json:"partitions"`
	MessageBytes int     `json:"messageBytes"`
	Window       int     `json:"window"`          // limit of unacknowledged publishes
	Rate         float64 `json:"rate"`            // messages per second; 0 means unlimited
	JSON         bool    `json:"json,omitempty"`  // payloads are JSON events instead of random bytes
	Codec        string  `json:"codec,omitempty"` // compression of Kafka's client: lz4 or zstd
	TLS          bool    `json:"tls,omitempty"`   // runs on separate clusters that use TLS
	IDs          bool    `json:"ids,omitempty"`   // each message has a unique ID, by which the broker deduplicates

	// Interface is set if the client has default options. With a call that waits, Window/PerRequest callers make it.
	Interface  string `json:"interface,omitempty"`
	PerRequest int    `json:"perRequest,omitempty"` // messages
	Operation  string `json:"operation,omitempty"`

	Topics    int           `json:"topics,omitempty"`
	Producers int           `json:"producers,omitempty"` // of all topics, each with a client of its own
	Linger    time.Duration `json:"linger,omitempty"`
	Search    bool          `json:"search,omitempty"`    // for the highest rate that meets EndToEndLimitMs, from Rate on
	IdleFirst bool          `json:"idleFirst,omitempty"` // an idle period of the same length precedes each round

	Backlog       int  `json:"messages,omitempty"` // published before consuming
	Subscriptions int  `json:"subscriptions,omitempty"`
	Workers       int  `json:"workers,omitempty"`     // per subscription
	Buffer        int  `json:"buffer,omitempty"`      // messages per worker
	OrderedKeys   int  `json:"orderedKeys,omitempty"` // distinct keys of a key-ordered subscription
	Shared        bool `json:"shared,omitempty"`
	Filter        bool `json:"filter,omitempty"`

	Systems     []string      `json:"-"` // measured by default
	Everyday    []string      `json:"-"` // measured for the table of everyday workloads
	Scale       float64       `json:"-"` // multiplies the warm-up and the round; 0 means 1
	MinDuration time.Duration `json:"-"` // of a round
	BackToBack  bool          `json:"-"` // each system runs all its rounds in one request
	Quick       bool          `json:"-"` // part of a quick run
	Profile     bool          `json:"-"` // measures the share of CPU time that holds the shard
}

// Generic reports whether Runner generates the load itself.
func (s *Spec) Generic() bool {
	return s.Kind == publish || s.Kind == EndToEnd || s.Kind == Consume || s.Kind == Fleet || s.Kind == Operation
}

// ProducersPerTopic returns the number of producers that a Topic opens.
func (s *Spec) ProducersPerTopic() int { return s.Producers / s.Topics }

// ProducerOf returns the index of the producer that sends a message, among those of its topic.
func (s *Spec) ProducerOf(m *Message) int { return int(m.Sequence) / s.Topics % s.ProducersPerTopic() }

// SingleRequest reports whether one request runs all rounds, because the setup is expensive.
func (s *Spec) SingleRequest() bool {
	return s.BackToBack || s.Profile || s.Kind == Behind || s.Kind == Idle || s.Kind == Failover
}

// Supports reports whether the system can run the workload.
func (s *Spec) Supports(system string) bool {
	if s.IDs {
		return slices.Contains(withIDs, system)
	}
	if s.Interface != "" {
		return slices.Contains(s.Systems, system)
	}
	switch system {
	case Tapedeck, Baseline:
		return s.Codec == ""
	case Physical, BatchAPI, WithoutIDs, Tuned:
		return slices.Contains(s.Systems, system)
	case KafkaAPI:
		return s.Supports(KafkaDefault)
	case BaselineKafkaAPI: // the release has no share groups
		return !s.Shared && s.Supports(KafkaDefault)
	case KafkaFsync: // the setting does not affect consumers
		return s.Kind != Consume && s.Supports(KafkaDefault)
	case KafkaDefault:
		return s.Kind == Fleet || s.portable()
	}
	return s.portable() && s.Codec == "" && !s.TLS
}

// portable reports whether the drivers of all brokers can run the workload.
func (s *Spec) portable() bool { return s.Generic() && !s.Profile && s.Partitions <= 8 }

// Find returns the named workload, which must exist.
func Find(name string) Spec {
	all := All()
	return all[slices.IndexFunc(all, func(s Spec) bool { return s.Name == name })]
}

var (
	releases = []string{Tapedeck, Baseline}
	brokers  = []string{Tapedeck, KafkaFsync, KafkaDefault, NATSDefault}
	// Consumers are compared with each peer's faster configuration.
	defaults            = []string{Tapedeck, KafkaDefault, NATSDefault}
	defaultsAndBaseline = []string{Tapedeck, BatchAPI, Baseline, KafkaDefault, NATSDefault}
	perMessage          = []string{Tapedeck, Baseline, Secured, Physical, KafkaFsync, KafkaDefault, NATSDefault}
	withIDs             = []string{Tapedeck, WithoutIDs, NATSAlways, NATSDefault}

	franzGo      = []string{KafkaAPI, BaselineKafkaAPI, KafkaDefault}
	goClient     = []string{Tapedeck, KafkaAPI, Baseline, KafkaDefault}
	bothReleases = []string{Tapedeck, KafkaAPI, Baseline, BaselineKafkaAPI}
	bothClients  = []string{Tapedeck, KafkaAPI, Baseline, BaselineKafkaAPI, KafkaDefault}
)

// checkpointInterval is the time in which every node checkpoints. The p99 of a shorter round would miss that work.
const checkpointInterval = time.Minute

// fleets returns the workloads of many services that batch little.
func fleets() []Spec {
	fleets := []Spec{
		{Name: "fleet", Topics: 20, Rate: 500, Everyday: bothClients, Scale: 4},
		{Name: "fleet-1000", Topics: 20, Rate: 1000, Everyday: bothReleases, BackToBack: true},
		{Name: "fleet-2000", Topics: 20, Rate: 2000, Everyday: bothReleases, BackToBack: true},
		{Name: "fleet-idle", Topics: 20, Everyday: bothClients, BackToBack: true},
		{Name: "fleet-x10", Topics: 200, Rate: 500, Everyday: []string{Tapedeck, KafkaAPI}, BackToBack: true, Scale: 2},
		{Name: "fleet-highest-rate", Topics: 20, Rate: 2000, Search: true, Everyday: bothClients, Scale: 0.5,
			BackToBack: true},
		{Name: "shard-fleet", Topics: 20, Rate: 500, Systems: releases, Scale: 4, Profile: true},
	}
	for i := range fleets {
		s := &fleets[i]
		s.Kind, s.JSON, s.Partitions, s.Window = Fleet, true, 12, 16_384
		s.Producers, s.Linger = 5*s.Topics, 5*time.Millisecond
		s.Buffer = 2000
		if publishesLatency := s.Rate > 0 && !s.Search && !s.Profile; publishesLatency {
			s.MinDuration = checkpointInterval
		}
	}
	return fleets
}

// wideTopics returns the workloads whose consumers wait for many partitions of one topic.
func wideTopics() []Spec {
	wide := []Spec{{Name: "idle-250", Partitions: 250, Subscriptions: 20,
		Everyday: []string{Tapedeck, KafkaAPI, Baseline}}}
	for _, partitions := range []int{200, 1000, 10_000} {
		wide = append(wide, Spec{Name: fmt.Sprint("waiting-", partitions), Partitions: partitions, Rate: 20,
			IdleFirst: true, Everyday: []string{Tapedeck}})
	}
	for i := range wide {
		s := &wide[i]
		s.Kind, s.JSON, s.BackToBack = Fleet, true, true
		s.Linger = time.Millisecond
		s.Buffer = 2000
	}
	return wide
}

// events returns the workloads that publish and consume compressed JSON.
func events(codec string) []Spec {
	return []Spec{
		{Name: "publish-" + codec, Partitions: 8, JSON: true, Codec: codec, Everyday: franzGo},
		{Name: "consume-" + codec, Kind: Consume, Partitions: 8, Backlog: 500_000, JSON: true, Codec: codec,
			Everyday: franzGo},
	}
}

// withTLS returns variants of the main bulk workloads that use TLS.
func withTLS(all []Spec) (variants []Spec) {
	for _, s := range all {
		if slices.Contains([]string{"publish-lz4", "consume-lz4", "eight-partitions", "consume-segments"}, s.Name) {
			s.Name += "-tls"
			s.TLS, s.Quick, s.Systems = true, false, nil
			s.Everyday = []string{Tapedeck, KafkaAPI, KafkaDefault}
			variants = append(variants, s)
		}
	}
	return variants
}

// All returns the workloads in the order in which they run. Latency comes first, because a disk
// can stall for a while after heavy writes.
func All() []Spec {
	all := []Spec{
		{Name: "one-at-a-time", Window: 1, Systems: perMessage, Scale: 2. / 3, Quick: true},
		{Name: "steady-5000", Window: 8192, Rate: 5000, Systems: releases},
	}
	for _, rate := range []float64{1000, 5000, 10_000, 20_000, 40_000, 80_000} {
		s := Spec{Name: fmt.Sprint("end-to-end-", rate), Kind: EndToEnd, Window: 8192, Rate: rate,
			Systems: brokers, Scale: 0.3}
		if rate == 5000 {
			s.Systems, s.Quick = perMessage, true
		}
		all = append(all, s)
	}
	all = slices.Concat(all, fleets(), wideTopics(), withDefaults(), events("lz4"), events("zstd"), []Spec{
		{Name: "256-in-flight", Window: 256, Systems: perMessage, Quick: true},
		{Name: "one-partition", Window: 8192, Systems: perMessage, Everyday: goClient, Quick: true},
		{Name: "eight-partitions", Partitions: 8, Systems: append([]string{BatchAPI}, perMessage...), Everyday: goClient,
			Quick: true},
		{Name: "100-bytes", Partitions: 8, MessageBytes: 100, Everyday: goClient,
			Systems: []string{Tapedeck, BatchAPI, KafkaFsync, KafkaDefault, NATSDefault}},
		{Name: "message-ids", Partitions: 8, IDs: true, Systems: withIDs},
		{Name: "message-ids-100-bytes", Partitions: 8, MessageBytes: 100, IDs: true, Systems: withIDs},
		// 3,000 messages per partition fit in a leader's cache.
		{Name: "consume-memory", Kind: Consume, Partitions: 8, Backlog: 24_000, Systems: defaultsAndBaseline, Quick: true},
		{Name: "consume-segments", Kind: Consume, Partitions: 8, Backlog: 200_000, Systems: defaultsAndBaseline,
			Everyday: goClient},
		{Name: "shared-1", Kind: Consume, Partitions: 8, Backlog: 60_000, Shared: true, Buffer: 5000, Systems: defaults},
		{Name: "shared-50", Kind: Consume, Partitions: 8, Backlog: 100_000, Shared: true, Workers: 50, Buffer: 500,
			Systems: defaults},
		// These have ten times the partitions, consumers and backlog.
		{Name: "eight-partitions-x10", Partitions: 80, Window: 327_680, Systems: []string{Tapedeck}},
		{Name: "consume-segments-x10", Kind: Consume, Partitions: 80, Backlog: 2_000_000, Workers: 10,
			Window: 131_072, Systems: []string{Tapedeck}},
		{Name: "shared-50-x10", Kind: Consume, Partitions: 80, Backlog: 1_000_000, Shared: true, Workers: 500, Buffer: 500,
			Window: 131_072, Systems: []string{Tapedeck}},
		{Name: "shard-8", Partitions: 8, Systems: releases, Scale: 2, Profile: true},
		{Name: "shard-256", Partitions: 256, Window: 65_536, Systems: releases, Scale: 2, Profile: true},
		{Name: "eight-partitions-zipf", Kind: Zipf, Partitions: 8, Systems: releases},
		{Name: "128-partitions", Partitions: 128, Window: 65_536, Systems: releases},
		{Name: "fan-out-100", Kind: Consume, Backlog: 1000, Subscriptions: 100, Buffer: 1000, Systems: defaults},
		{Name: "filter", Kind: Consume, Window: 8192, Backlog: 100_000, Filter: true, Systems: defaults, Scale: 2. / 3},
		{Name: "gigabyte-behind", Kind: Behind, Partitions: 8, Backlog: 1_000_000, Systems: releases, Scale: 2. / 3},
		{Name: "idle", Kind: Idle, Partitions: 1000, Systems: releases},
		{Name: "idle-10000", Kind: Idle, Partitions: 10_000, Everyday: releases},
		{Name: "failover", Kind: Failover, Window: 100_000, Rate: 2000, Systems: releases},
	})
	all = append(all, withTLS(all)...)
	for i := range all {
		all[i].setDefaults()
	}
	return all
}

func (s *Spec) setDefaults() {
	s.Kind, s.Scale = cmp.Or(s.Kind, publish), cmp.Or(s.Scale, 1)
	s.Topics, s.Producers = cmp.Or(s.Topics, 1), cmp.Or(s.Producers, 1)
	if s.JSON {
		s.MessageBytes = eventBytes
	}
	// A full run includes the everyday table.
	s.Systems = slices.DeleteFunc(slices.Clone(Systems), func(system string) bool {
		return !slices.Contains(s.Systems, system) && !slices.Contains(s.Everyday, system)
	})
	s.Partitions, s.MessageBytes = cmp.Or(s.Partitions, 1), cmp.Or(s.MessageBytes, 1024)
	s.Window = cmp.Or(s.Window, 32_768)
	s.PerRequest = cmp.Or(s.PerRequest, 1)
	if s.Kind == Consume || s.Kind == EndToEnd || s.Kind == Fleet {
		s.Subscriptions, s.Workers, s.Buffer = cmp.Or(s.Subscriptions, 1), cmp.Or(s.Workers, 1), cmp.Or(s.Buffer, 20_000)
	}
}
