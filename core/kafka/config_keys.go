package kafka

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// topicSettings are the settings that keys map to, as a topic stores them or as a request names them.
type topicSettings struct {
	model.TopicSettings
	cleanup model.Cleanup
}

// configKey is a key of Kafka's topic configuration. A key with a set column is applied. Any other is only stored.
type configKey struct {
	name string
	syntax
	byDefault string // empty with a get column: whatever that returns
	synonym   string // the broker key that holds the default in Kafka
	unlisted  bool   // described only if it is set
	doc       string

	// get returns the value in effect; nil: byDefault.
	get func(topicSettings) string
	set func(s *topicSettings, value string)
	// supports says whether Tapedeck can honor a value; nil: always. advice names the values that it can honor.
	supports func(s topicSettings, value string) bool
	advice   string
}

const (
	maxLong = "9223372036854775807"

	noEffect         = "Has no effect in Tapedeck, "
	compressionDoc   = noEffect + "which keeps the producer's compression."
	flushDoc         = noEffect + "which calls fsync before every acknowledgment."
	segmentDoc       = noEffect + "which closes a segment at 64 MiB or after an hour."
	fileDoc          = noEffect + "which has its own file layout."
	throttleDoc      = noEffect + "which paces replica moves itself."
	tieringDoc       = noEffect + "which uploads all topics if the cluster has an object store."
	formatDoc        = noEffect + "which serves only message format 2."
	anyTimestampDoc  = noEffect + "which accepts every timestamp."
	anyTimestampHint = maxLong + ", because Tapedeck accepts every timestamp"

	// maxDecompressedBytes is the size of Java's largest array.
	maxDecompressedBytes = math.MaxInt32 - 8
)

// configKeys has the keys of Kafka 4.4, and the three that Kafka 4.0 dropped, sorted by name.
var configKeys = []configKey{
	{name: "cleanup.policy", syntax: policyList, byDefault: "delete", synonym: "log.cleanup.policy",
		doc: "Whether retention, compaction or both remove records.",
		get: func(s topicSettings) string { return s.cleanup.Policy.String() }, set: setPolicy,
		supports: func(_ topicSettings, value string) bool { return value != "" },
		advice:   "delete, compact or both; retention.ms=-1 keeps all records"},
	{name: "compression.gzip.level", syntax: gzipLevel, byDefault: "-1", synonym: "compression.gzip.level",
		doc: compressionDoc},
	{name: "compression.lz4.level", syntax: integer(intType, 1, 17), byDefault: "9", synonym: "compression.lz4.level",
		doc: compressionDoc},
	{name: "compression.type", syntax: oneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"),
		byDefault: "producer", synonym: "compression.type", doc: compressionDoc},
	{name: "compression.zstd.level", syntax: integer(intType, -131072, 22), byDefault: "3",
		synonym: "compression.zstd.level", doc: compressionDoc},
	{name: "delete.retention.ms", syntax: longFrom(0), byDefault: millisText(model.DefaultTombstoneRetention),
		synonym: "log.cleaner.delete.retention.ms", doc: "How long compaction keeps a tombstone.",
		get: func(s topicSettings) string { return millisText(s.cleanup.Tombstones()) },
		set: func(s *topicSettings, value string) {
			s.cleanup.TombstoneRetention = max(durationOf(value), time.Millisecond)
		}},
	{name: "errors.deadletterqueue.group.enable", syntax: boolean, byDefault: "false",
		doc: noEffect + "where any topic can take dead letters."},
	{name: "file.delete.delay.ms", syntax: longFrom(0), byDefault: "60000", synonym: "log.segment.delete.delay.ms",
		doc: fileDoc},
	{name: "flush.messages", syntax: longFrom(1), byDefault: maxLong, synonym: "log.flush.interval.messages",
		doc: flushDoc},
	{name: "flush.ms", syntax: longFrom(0), byDefault: maxLong, doc: flushDoc},
	{name: "follower.replication.throttled.replicas", syntax: replicaList, doc: throttleDoc},
	{name: "index.interval.bytes", syntax: intFrom(0), byDefault: "4096", synonym: "log.index.interval.bytes",
		doc: fileDoc},
	{name: "internal.segment.bytes", syntax: intFrom(math.MinInt32), unlisted: true, doc: segmentDoc},
	{name: "leader.replication.throttled.replicas", syntax: replicaList, doc: throttleDoc},
	{name: "local.retention.bytes", syntax: longFrom(-2), byDefault: "-2", synonym: "log.local.retention.bytes",
		doc: noEffect + "which removes uploaded records from disk by age."},
	{name: "local.retention.ms", syntax: longFrom(-2), byDefault: "-2", synonym: "log.local.retention.ms",
		doc: "How long records stay on disk if the cluster has an object store. -2 selects Tapedeck's default.",
		get: getLocalRetention, set: setLocalRetention},
	{name: "max.compaction.lag.ms", syntax: longFrom(1), byDefault: maxLong,
		synonym: "log.cleaner.max.compaction.lag.ms", doc: "The age of a record that starts a compaction.",
		get: func(s topicSettings) string { return millisText(cmp.Or(max(s.cleanup.MaxLag, 0), math.MaxInt64)) },
		set: setMaxLag},
	{name: "max.decompressed.message.bytes", syntax: integer(intType, 1, maxDecompressedBytes),
		byDefault: decimal(maxDecompressedBytes), synonym: "max.decompressed.message.bytes",
		doc:      noEffect + "where max.message.bytes limits the uncompressed record.",
		supports: func(s topicSettings, value string) bool { return numberOf(value) >= messageLimit(s) },
		advice:   "at least max.message.bytes, which limits the uncompressed record"},
	{name: "max.message.bytes", syntax: intFrom(0), byDefault: decimal(model.MaxMessageBytes),
		synonym: "message.max.bytes", doc: "The size limit of one uncompressed record.",
		get: func(s topicSettings) string { return decimal(messageLimit(s)) },
		set: func(s *topicSettings, value string) { s.MaxMessageBytes = uint32(numberOf(value)) },
		supports: func(_ topicSettings, value string) bool {
			return numberOf(value) >= 1<<10 && numberOf(value) <= model.MaxLargeMessageBytes
		},
		advice: "1024 to " + decimal(model.MaxLargeMessageBytes)},
	{name: "message.downconversion.enable", syntax: boolean, unlisted: true, doc: formatDoc},
	{name: "message.format.version", syntax: anyText, unlisted: true, doc: formatDoc},
	{name: "message.timestamp.after.max.ms", syntax: longFrom(0), byDefault: maxLong,
		synonym: "log.message.timestamp.after.max.ms", doc: anyTimestampDoc,
		supports: only(maxLong), advice: anyTimestampHint},
	{name: "message.timestamp.before.max.ms", syntax: longFrom(0), byDefault: maxLong,
		synonym: "log.message.timestamp.before.max.ms", doc: anyTimestampDoc,
		supports: only(maxLong), advice: anyTimestampHint},
	{name: "message.timestamp.difference.max.ms", syntax: longFrom(0), byDefault: maxLong, unlisted: true,
		doc: anyTimestampDoc, supports: only(maxLong), advice: anyTimestampHint},
	{name: "message.timestamp.type", syntax: oneOf("CreateTime", "LogAppendTime"), byDefault: "CreateTime",
		synonym: "log.message.timestamp.type", doc: "Whether new records have the producer's timestamp or the leader's.",
		get: func(s topicSettings) string { return cmp.Or(s.TimestampType, model.CreateTime).String() },
		set: setTimestampType},
	{name: "min.cleanable.dirty.ratio", syntax: ratio, byDefault: "0.5", synonym: "log.cleaner.min.cleanable.ratio",
		doc: noEffect + "where max.compaction.lag.ms makes compaction more frequent."},
	{name: "min.compaction.lag.ms", syntax: longFrom(0), byDefault: "0", synonym: "log.cleaner.min.compaction.lag.ms",
		doc: "The age below which compaction keeps a record.",
		get: func(s topicSettings) string { return millisText(max(s.cleanup.MinLag, 0)) },
		set: func(s *topicSettings, value string) { s.cleanup.MinLag = cmp.Or(durationOf(value), model.NoLag) }},
	{name: "min.insync.replicas", syntax: intFrom(1), synonym: "min.insync.replicas",
		doc:      noEffect + "where a majority of the replicas acknowledges every write.",
		get:      func(s topicSettings) string { return decimal(quorum(s)) },
		supports: func(s topicSettings, value string) bool { return numberOf(value) <= quorum(s) },
		advice:   "at most a majority of the replicas"},
	{name: "preallocate", syntax: boolean, byDefault: "false", synonym: "log.preallocate", doc: fileDoc},
	{name: "remote.copy.lag.bytes", syntax: longFrom(-1), byDefault: "-1", synonym: "log.remote.copy.lag.bytes",
		doc: tieringDoc},
	{name: "remote.copy.lag.ms", syntax: longFrom(-1), byDefault: "0", synonym: "log.remote.copy.lag.ms",
		doc: tieringDoc},
	{name: "remote.log.copy.disable", syntax: boolean, byDefault: "false", doc: tieringDoc},
	{name: "remote.log.delete.on.disable", syntax: boolean, byDefault: "false", doc: tieringDoc},
	{name: "remote.storage.enable", syntax: boolean, byDefault: "false", doc: tieringDoc},
	{name: "retention.bytes", syntax: longFrom(math.MinInt64), byDefault: "-1", synonym: "log.retention.bytes",
		doc: "The size of a partition above which its oldest segments are deleted. -1 sets no limit.",
		get: func(s topicSettings) string { return decimal(cmp.Or(max(int64(s.RetentionBytes), -1), -1)) },
		set: setRetentionBytes},
	{name: "retention.ms", syntax: longFrom(-1), byDefault: millisText(model.DefaultRetention),
		doc: "How long records are kept after they were appended. -1 sets no limit.",
		get: func(s topicSettings) string { return retentionText(retentionTime(s)) },
		set: func(s *topicSettings, value string) { s.RetentionTime = retentionOf(value) }},
	{name: "segment.bytes", syntax: intFrom(1 << 20), byDefault: "1073741824", synonym: "log.segment.bytes",
		doc: segmentDoc},
	{name: "segment.index.bytes", syntax: intFrom(4), byDefault: "10485760", synonym: "log.index.size.max.bytes",
		doc: fileDoc},
	{name: "segment.jitter.ms", syntax: longFrom(0), byDefault: "0", doc: segmentDoc},
	{name: "segment.ms", syntax: longFrom(1), byDefault: "604800000", doc: segmentDoc},
	{name: "tapedeck.id.window.ms", syntax: longFrom(1), byDefault: millisText(model.DefaultIDWindow), unlisted: true,
		doc: "How long Tapedeck drops the repeats of a message ID. Kafka's producers are not affected.",
		get: func(s topicSettings) string { return millisText(cmp.Or(s.IDWindow, model.DefaultIDWindow)) },
		set: func(s *topicSettings, value string) { s.IDWindow = durationOf(value) },
		supports: func(_ topicSettings, value string) bool {
			return durationOf(value) >= model.MinIDWindow && durationOf(value) <= model.MaxIDWindow
		},
		advice: "1000 to " + millisText(model.MaxIDWindow)},
	{name: "unclean.leader.election.enable", syntax: boolean, byDefault: "false",
		synonym: "unclean.leader.election.enable", doc: noEffect + "which never elects a replica that lacks records.",
		supports: only("false"), advice: "false"},
}

// findKey returns nil for an unknown name.
func findKey(name string) *configKey {
	i, found := slices.BinarySearchFunc(configKeys, name, func(k configKey, name string) int {
		return strings.Compare(k.name, name)
	})
	if !found {
		return nil
	}
	return &configKeys[i]
}

func only(supported string) func(topicSettings, string) bool {
	return func(_ topicSettings, value string) bool { return value == supported }
}

func quorum(s topicSettings) int64 { return int64(s.Replicas/2 + 1) }

func messageLimit(s topicSettings) int64 {
	return int64(cmp.Or(s.MaxMessageBytes, model.MaxMessageBytes))
}

func retentionTime(s topicSettings) time.Duration {
	return cmp.Or(s.RetentionTime, model.DefaultRetention)
}

func setPolicy(s *topicSettings, list string) {
	s.cleanup.Policy = 0
	if strings.Contains(list, "delete") {
		s.cleanup.Policy |= model.CleanupDelete
	}
	if strings.Contains(list, "compact") {
		s.cleanup.Policy |= model.CleanupCompact
	}
}

func setTimestampType(s *topicSettings, value string) {
	s.TimestampType = model.CreateTime
	if value == model.LogAppendTime.String() {
		s.TimestampType = model.LogAppendTime
	}
}

func getLocalRetention(s topicSettings) string {
	if s.LocalRetentionTime <= 0 {
		return "-2"
	}
	return retentionText(s.LocalRetentionTime)
}

func setLocalRetention(s *topicSettings, value string) {
	s.LocalRetentionTime = retentionOf(value)
	if value == "-2" {
		s.LocalRetentionTime = model.NoLocalRetention
	}
}

func setMaxLag(s *topicSettings, value string) {
	s.cleanup.MaxLag = max(durationOf(value), time.Second)
	if s.cleanup.MaxLag == math.MaxInt64 {
		s.cleanup.MaxLag = model.NoLag
	}
}

func setRetentionBytes(s *topicSettings, value string) {
	s.RetentionBytes = math.MaxUint64 // lifts the limit
	if n := numberOf(value); n >= 0 {
		s.RetentionBytes = uint64(max(n, 1))
	}
}

// retentionOf rounds up to Tapedeck's minimum. Kafka also deletes only some time after the retention has passed.
func retentionOf(value string) time.Duration {
	if numberOf(value) < 0 {
		return model.RetentionForever
	}
	return max(durationOf(value), time.Second)
}

func retentionText(d time.Duration) string {
	if d == model.RetentionForever {
		return "-1"
	}
	return millisText(d)
}

// durationOf and millisText map Kafka's largest value to the largest duration and back.
func durationOf(millis string) time.Duration {
	if numberOf(millis) > math.MaxInt64/millisecond {
		return math.MaxInt64
	}
	return time.Duration(numberOf(millis)) * time.Millisecond
}

func millisText(d time.Duration) string {
	if d == math.MaxInt64 {
		return maxLong
	}
	return decimal(d.Milliseconds())
}
