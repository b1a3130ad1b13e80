package workload

import "cmp"

// Interfaces through which a workload with default options uses the broker.
const (
	GoAsync    = "PublishAsync"
	GoPublish  = "Publish"
	GoRun      = "Run"
	GoTail     = "Tail"
	JSONHTTP   = "JSON"
	Protobuf   = "Protobuf" // generated Connect clients
	Push       = "push"
	PlainHTTP  = "plain HTTP" // Go's HTTP client against the endpoint of Push, without a broker
	TypeScript = "TypeScript"
	Admin      = "admin"
)

// Operations of workloads of the kind Operation.
const (
	ScriptPublish = "publish"
	ScriptConsume = "consume"
	Schedule      = "schedule"
	DeadLetter    = "dead-letter"
	Redrive       = "redrive"
	Seek          = "seek"
	Compact       = "compact"
	Export        = "export"
	Create        = "create"
	Describe      = "describe"
	Post          = "post"
)

// largeMessage leaves room for the key below the default limit of 1 MiB.
const largeMessage = 1<<20 - 100

// withDefaults returns the workloads whose clients set no option. Unless stated, they have eight partitions and keyed
// messages of 200 bytes.
func withDefaults() []Spec {
	durable := []string{Tapedeck, KafkaAPI, Baseline, KafkaFsync, NATSAlways}
	consumers := []string{Tapedeck, Tuned, Baseline, KafkaDefault, NATSDefault}
	tuned := []string{Tapedeck, Tuned, Baseline}
	all := []Spec{
		{Name: "go-publish-1", Interface: GoPublish, Window: 1, Systems: durable},
		{Name: "go-publish-8", Interface: GoPublish, Window: 8, Systems: durable},
		{Name: "go-publish-64", Interface: GoPublish, Window: 64, Systems: durable},
		{Name: "go-publish-500", Interface: GoPublish, Window: 500, Systems: durable},
		{Name: "go-publish-64-1-partition", Interface: GoPublish, Window: 64, Partitions: 1, Systems: durable},
		{Name: "go-publish-64-1000-partitions", Interface: GoPublish, Window: 64, Partitions: 1000},
		{Name: "go-publish-8-1MiB", Interface: GoPublish, Window: 8, MessageBytes: largeMessage},
		{Name: "go-async", Interface: GoAsync, Systems: durable},
		{Name: "go-async-1000-partitions", Interface: GoAsync, Partitions: 1000, MessageBytes: 100},
		{Name: "json-publish-1", Interface: JSONHTTP, Window: 64, PerRequest: 1},
		{Name: "json-publish-100", Interface: JSONHTTP, Window: 1600, PerRequest: 100},
		{Name: "json-publish-1MiB", Interface: JSONHTTP, Window: 8, PerRequest: 1, MessageBytes: largeMessage},
		{Name: "protobuf-publish-100", Interface: Protobuf, Window: 1600, PerRequest: 100},
		{Name: "ts-publish", Interface: TypeScript, Operation: ScriptPublish,
			Systems: []string{Tapedeck, Baseline, KafkaFsync, NATSAlways}},
		{Name: "schedule", Interface: Admin, Operation: Schedule},

		{Name: "go-run-ordered", Interface: GoRun, Backlog: 100_000, Systems: consumers},
		{Name: "go-run-shared", Interface: GoRun, Backlog: 100_000, Shared: true, Systems: tuned},
		{Name: "go-run-key-ordered", Interface: GoRun, Backlog: 100_000, Shared: true, OrderedKeys: Keys, Systems: tuned},
		{Name: "go-run-1000-partitions", Interface: GoRun, Backlog: 100_000, Partitions: 1000, MessageBytes: 100},
		{Name: "go-run-1MiB", Interface: GoRun, Backlog: 200, Window: 8, MessageBytes: largeMessage},
		{Name: "go-tail", Interface: GoTail, Backlog: 100_000},
		{Name: "json-pull", Interface: JSONHTTP, Backlog: 50_000},
		{Name: "protobuf-pull", Interface: Protobuf, Backlog: 50_000},
		{Name: "ts-consume", Interface: TypeScript, Operation: ScriptConsume, Backlog: 100_000,
			Systems: []string{Tapedeck, Baseline, KafkaDefault, NATSDefault}},
		{Name: "push", Interface: Push, Backlog: 20_000, Shared: true},
		{Name: "plain-http", Interface: PlainHTTP, Operation: Post, Systems: []string{Tapedeck}},

		{Name: "dead-letters", Interface: Admin, Operation: DeadLetter, Backlog: 5000, Shared: true},
		{Name: "redrive", Interface: Admin, Operation: Redrive, Backlog: 5000, Shared: true},
		{Name: "seek", Interface: Admin, Operation: Seek, Backlog: 100_000},
		{Name: "compaction", Interface: Admin, Operation: Compact, Backlog: 300_000},
		{Name: "export", Interface: Admin, Operation: Export, Backlog: 300_000},
		{Name: "create-and-delete", Interface: Admin, Operation: Create},
		{Name: "describe", Interface: Admin, Operation: Describe, Backlog: 1000},
	}
	for i := range all {
		s := &all[i]
		if s.Operation != "" {
			s.Kind = Operation
		} else if s.Backlog > 0 {
			s.Kind = Consume
		}
		if s.Systems == nil {
			s.Systems = releases
		}
		s.Partitions = cmp.Or(s.Partitions, 8)
		s.MessageBytes = cmp.Or(s.MessageBytes, 200)
	}
	return all
}
