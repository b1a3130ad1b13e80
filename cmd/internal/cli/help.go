package cli

import (
	"strings"

	"github.com/alecthomas/kong"
)

// helpTexts holds the help that is too long for a struct tag. A tag refers to an entry as ${name}.
var helpTexts = map[string]string{
	"apply_file_help": "YAML file, directory of such files, or - for standard input. Can be repeated.",
	"prune_help": "Also delete what no file declares, within a prefix such as 'team-a.*', or '*' for everything. " +
		"Can be repeated.",
	"apply_name_help": "Name by which the cluster remembers the rules and pushes of these files " +
		"(default: each file's absolute path).",
	"allowed_host_help": "Without authentication, further host names by which browsers and GET requests may " +
		"address the node, or * for all.",
	"prune_except_help": "Do not prune the topics, subscriptions and rules that match, such as '*/team-b.*'. " +
		"Can be repeated.",
	"bootstrap_help": "Create the cluster without waiting for all peers. Use only on the cluster's first " +
		"start, and only if some peers are permanently unavailable.",
	"cleanup_help": "What removes messages: delete (retention; the default for a new topic), compact (a later " +
		"message with the same key) or compact,delete (both).",
	"dev_data_help":        "Data directory (default: a temporary directory that is deleted on exit).",
	"scrub_rate_help":      "Bytes per second that the background scrub reads to find damaged segments.",
	"disk_high_help":       "Free disk space at which publishing resumes (default: 1.5 times --disk-low).",
	"push_allow_help":      "Where push subscriptions may post: CIDR ranges, host names, loopback or public.",
	"disk_low_help":        "Free disk space below which publishes are rejected (default: 256MiB).",
	"circuit_breaker_help": "Allow ten dead letters per outage (default: on with --max-attempts; =false: off).",
	"dlq_redrive_at_help":  "Republish only these messages, even if they were republished before.",
	"filter_help": "Deliver only messages whose attributes match, for example attributes.region == " +
		"\"eu\" && !has(attributes.test) || attributes.name.startsWith(\"a\").",
	"event_time_help": "Look up the time among the messages' event times instead of their append times. A message " +
		"without one counts with its append time.",
	"from_help": "Start position: earliest, latest, now, a time (\"2026-12-24 10:00\") or a duration " +
		"before now (10m, -1h, 7d).",
	"input_format_help": "Input format: lines (text, one message per line), raw (one message per line, bytes " +
		"unchanged), binary (the whole input is one message) or jsonl (the output of export or of --json).",
	"journal_help": "Write-ahead log engine: own (built in) or tidwall (a slower library). Each engine " +
		"can open a data directory written by the other.",
	"key_separator_help": "Split each line into key and payload at the first occurrence of this text. Escapes " +
		"such as '\\t' and '\\x1f' are expanded.",
	"largest_help": "Maximum message size including key and attributes, from 1KiB to 10MiB (default for a " +
		"new topic: 1MiB).",
	"local_retention_help": "How long messages stay on disk if they are also in the object store " +
		"(default for a new topic: 1d).",
	"log_level_help": "Log level: debug, info, warn or error.",
	"mode_help": "Delivery mode: ordered (each partition is assigned to one member) or shared " +
		"(members compete for messages).",
	"new_filter_help": "Attribute filter; true matches all messages.",
	"attribute_help": `Attribute to set on every message. Repeatable. A semicolon separates attributes; ` +
		`write \; for one in a value.`,
	"new_partitions_help": "New number of partitions. It can only increase. That moves keys, so it is refused " +
		"while an ordered or key-ordered subscription has a backlog, or if the topic is compacted and has messages.",
	"force_update_help": "Change partitions, retention or cleanup even if that reorders or deletes messages.",
	"object_store_help": "Store for tiered storage and backups, the same on all nodes: file://DIR or " +
		"s3://BUCKET/PREFIX, optionally with ?endpoint=URL&region=NAME and the parameters addressing, sse, kms-key, " +
		"versions and list. S3 uses the standard AWS credential sources.",
	"origin_help": "Origins allowed to call the API from a browser (CORS): https://host:port, " +
		"localhost for any local port, or * for all.",
	"output_format_help": "Output format: text (position, key and payload), payload (payloads only, one per " +
		"line), raw (like payload, but never quoted on a terminal), binary (payloads with no separator) or jsonl " +
		"(same as --json).",
	"peers_help": "All nodes of the cluster, including this one.",
	"memory_help": "Memory limit of this process, at least 256MiB; queues and caches are sized to fit it " +
		"(default: the cgroup limit, or the machine's memory).",
	"recent_help": "Cache for recently written messages, shared by all partitions " +
		"(default: 256MiB, reduced to an eighth of --memory if that is less). " +
		"It serves consumers and replicas that are near the end of the log.",
	"redrive_help": "Send each dead letter back to the subscription in which it failed. " +
		"An interrupted redrive resumes without duplicates.",
	"redrive_to_help": "Publish to this topic instead, for all of its subscriptions and readers. It can be the " +
		"original topic.",
	"pub_at_help":    "Schedule the messages for this time, such as \"2026-12-24 10:00\", at most 366 days ahead.",
	"retention_help": "How long to retain messages, such as 12h, 30d or forever (default: 7d).",
	"tail_from_help": "Where to start: latest, earliest, a time (\"2026-12-24 10:00\"), a duration before now (10m), " +
		"or offsets by partition (0/17,1/5), with other partitions at offset 0.",
	"seek_help": "earliest, latest, now, a time (\"2026-12-24 10:00\"), a duration before now (10m, " +
		"-1h, 7d), an offset (0), or offsets by partition (0:17,1:5).",
	"segment_age_help": "Age at which a partition starts a new segment file. Retention deletes whole segments.",
	"segment_help": "Size at which a partition starts a new segment file (default: 64MiB). Retention " +
		"deletes whole segments.",
	"server_help":  "Node addresses, as host:port or URL (default: http://127.0.0.1:7070).",
	"sub_max_help": "Stop after this many messages (0: no limit).",
	"sub_wait_help": "Without --follow, idle time after which sub checks whether it has read the whole " +
		"backlog.",
	"tombstone_retention_help": "How long a tombstone stays after compaction has reached it " +
		"(default for a new topic: 1d).",
	"id_window_help": "How long a repeated message ID is dropped, from 1s to 1d (default for a new topic: 10m).",
	"pub_id_help":    "Message ID, for an input of one message. A repeat within the topic's ID window is not stored.",
	"tombstone_help": "Delete keys from a compacted topic: that of --key, or else one per input line.",
	"topic_name_help": "Topic name: 1 to 249 characters from A-Z a-z 0-9 . _ - (put a name that starts with - " +
		"after --).",
}

// ExpandHelp inserts helpTexts into the parser's model. They are not kong.Vars, because kong scans
// every variable once for every flag, which would take most of a short command's time.
func ExpandHelp(parser *kong.Kong) error {
	var pairs []string
	for name, text := range helpTexts {
		pairs = append(pairs, "${"+name+"}", text)
	}
	expand := strings.NewReplacer(pairs...).Replace
	return kong.Visit(parser.Model, func(item kong.Visitable, next kong.Next) error {
		switch item := item.(type) {
		case *kong.Node:
			item.Help = expand(item.Help)
		case *kong.Value:
			item.Help = expand(item.Help)
		}
		return next(nil)
	})
}
