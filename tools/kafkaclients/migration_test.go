//go:build integration

package kafkaclients

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/internal/testkit/realkafka"
)

// migratedTopics are a plain, a compacted and a keep-forever topic, with settings that real systems have.
var migratedTopics = map[string]map[string]string{
	"orders": {"compression.type": "zstd", "retention.ms": "259200000"},
	"prices": {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.1", "segment.ms": "600000"},
	"ledger": {"retention.ms": "-1", "index.interval.bytes": "8192"},
}

const (
	migratedPartitions = 2
	historyRecords     = 2000 // of each topic, stamped over the past ten hours
	// smallKafka lets MirrorMaker create its topics on one node.
	smallKafka = "replication.factor=1\ncheckpoints.topic.replication.factor=1\nheartbeats.topic.replication.factor=1\n" +
		"offset-syncs.topic.replication.factor=1\noffset.storage.replication.factor=1\n" +
		"status.storage.replication.factor=1\nconfig.storage.replication.factor=1"
)

// side is one of the two clusters of a migration.
type side struct {
	*cluster
	admin  *kadm.Client
	prefix string // of the topics' names
}

func newSide(c *cluster, brokers ...string) side {
	s := side{cluster: &cluster{Cluster: c.Cluster, t: c.t, brokers: brokers}}
	s.admin = kadm.NewClient(s.franz())
	return s
}

// load is the applications. A record's value is its number in its topic.
type load struct {
	next  int
	began time.Time
}

func (l *load) produce(ctx context.Context, producer *kgo.Client, count int) error {
	var records []*kgo.Record
	for n := l.next; n < l.next+count; n++ {
		stamp := time.Now()
		if n < historyRecords { // out of order by up to half an hour
			age := 10*time.Hour*time.Duration(historyRecords-n)/historyRecords + time.Duration(n*7%30)*time.Minute
			stamp = l.began.Add(-age)
		}
		for topic := range migratedTopics {
			r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, "k", n%97), Value: fmt.Append(nil, n), Timestamp: stamp,
				Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("1")}, {Key: "h", Value: []byte("2")}}}
			if topic == "prices" && n%11 == 0 {
				r.Value = nil
			}
			records = append(records, r)
		}
	}
	l.next += count
	return producer.ProduceSync(ctx, records...).FirstErr()
}

// during produces for as long as act takes.
func (l *load) during(s side, act func()) {
	producer := s.franz()
	stopped, stop := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); stopped.Err() == nil; <-tick {
			if err := l.produce(s.t.Context(), producer, 5); err != nil {
				s.t.Error(err)
				return
			}
		}
	})
	defer running.Wait()
	defer stop()
	act()
}

func (s side) ends(topic string) kadm.ListedOffsets {
	return must(s.admin.ListEndOffsets(s.context(), s.prefix+topic))
}

// numberAt returns the value of the record at an offset, or -1 at the end.
func (s side) numberAt(topic string, partition int32, offset int64) int {
	if end, _ := s.ends(topic).Lookup(s.prefix+topic, partition); offset < 0 || offset >= end.Offset {
		return -1
	}
	from := map[int32]kgo.Offset{partition: kgo.NewOffset().At(offset)}
	consumer := s.franz(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.prefix + topic: from}))
	defer consumer.Close()
	fetches := consumer.PollRecords(s.context(), 1)
	check(s.t, fetches.Err())
	number, _ := strconv.Atoi(string(fetches.Records()[0].Value)) // a tombstone counts as 0
	return number
}

// commit puts the group billing some records before the end of orders, and returns the numbers that it reads next.
func (s side) commit(lag int64) (next [migratedPartitions]int) {
	var offsets kadm.Offsets
	s.ends("orders").Each(func(end kadm.ListedOffset) {
		offsets.AddOffset("orders", end.Partition, end.Offset-lag, -1)
		next[end.Partition] = s.numberAt("orders", end.Partition, end.Offset-lag)
	})
	check(s.t, s.admin.CommitAllOffsets(s.context(), "billing", offsets))
	return next
}

// awaitGroup waits until the group resumes a little before the given numbers, and fails if it would skip one.
func (s side) awaitGroup(want [migratedPartitions]int, maxRepeated int) {
	s.eventually(s.context(), func() error {
		offsets, err := s.admin.FetchOffsets(s.context(), "billing")
		for partition := range int32(migratedPartitions) {
			committed, ok := offsets.Lookup(s.prefix+"orders", partition)
			if err != nil || !ok {
				return fmt.Errorf("the group has no offset for partition %d: %w", partition, err)
			}
			got := s.numberAt("orders", partition, committed.At)
			if got < 0 || got > want[partition] {
				s.t.Fatalf("the group resumes partition %d at record %d, and skips %d", partition, got, want[partition])
			}
			if got < want[partition]-maxRepeated {
				return fmt.Errorf("the group resumes partition %d at record %d, want about %d", partition, got, want[partition])
			}
		}
		return nil
	})
}

func (s side) ledgerRecords() (sum int64) {
	ends, _ := s.admin.ListEndOffsets(s.context(), s.prefix+"ledger") // the topic may not exist yet
	ends.Each(func(end kadm.ListedOffset) { sum += max(end.Offset, 0) })
	return sum
}

// awaitCopying waits until the copy has more records than at the call, and at least the history.
func (s side) awaitCopying() {
	want := max(s.ledgerRecords(), historyRecords) + 100
	s.eventually(s.context(), func() error {
		if got := s.ledgerRecords(); got < want {
			return fmt.Errorf("the copy has %d records, want %d", got, want)
		}
		return nil
	})
}

// awaitLiveCopying waits until MirrorMaker has caught up, and has then copied more. It maps few offsets of a backlog,
// so a group would resume far before its position.
func (s side) awaitLiveCopying(source side) {
	const maxLag = 30
	s.eventually(s.context(), func() error {
		if lag := source.ledgerRecords() - s.ledgerRecords(); lag > maxLag {
			return fmt.Errorf("the copy lags by %d records", lag)
		}
		return nil
	})
	s.awaitCopying()
	s.awaitCopying()
}

func compareTimeLookups(old, copied side, began time.Time) {
	for _, topic := range slices.Sorted(maps.Keys(migratedTopics)) {
		for _, age := range []time.Duration{11 * time.Hour, 6 * time.Hour, time.Hour, 0, -time.Hour} {
			found := func(s side) (numbers [migratedPartitions]int) {
				offsets := must(s.admin.ListOffsetsAfterMilli(s.context(), began.Add(-age).UnixMilli(), s.prefix+topic))
				check(s.t, offsets.Error())
				offsets.Each(func(o kadm.ListedOffset) { numbers[o.Partition] = s.numberAt(topic, o.Partition, o.Offset) })
				return numbers
			}
			if want, got := found(old), found(copied); got != want {
				old.t.Errorf("%s, %v ago: the copy finds the records %v, and the source %v", topic, age, got, want)
			}
		}
	}
}

func TestIntegrationMigrationFromKafka(t *testing.T) {
	c := start(t, false)
	migrate(newSide(c, realkafka.Start(t, "log.retention.hours=2160")), newSide(c, c.brokers...), smallKafka)
}

func TestIntegrationMigrationBetweenTapedecks(t *testing.T) {
	c := start(t, false)
	source := launch(t, false)
	migrate(newSide(source, source.brokers...), newSide(c, c.brokers...), "")
}

// TestIntegrationMigrationWithDefaults changes only what a one-node Kafka needs, and turns the copying of groups on.
func TestIntegrationMigrationWithDefaults(t *testing.T) {
	c := start(t, false)
	old, tapedeck := newSide(c, realkafka.Start(t)), newSide(c, c.brokers...)
	tapedeck.prefix = "old."
	sh := startMirrorShell(tapedeck)
	properties := fmt.Sprintf(`clusters = old, new
old.bootstrap.servers = %s
new.bootstrap.servers = %s
old->new.enabled = true
sync.group.offsets.enabled = true
old.config.storage.replication.factor = 1
old.offset.storage.replication.factor = 1
old.status.storage.replication.factor = 1
old->new.offset-syncs.topic.replication.factor = 1
new->old.heartbeats.topic.replication.factor = 1
`, old.bootstrap(), tapedeck.bootstrap())
	check(t, os.WriteFile(filepath.Join(sh.dir, "mm2.properties"), []byte(properties), 0o600))

	applications := old.fill()
	applications.during(old, func() {
		sh.run("connect-mirror-maker.sh mm2.properties >mm2.log 2>&1 &")
		tapedeck.killWhileCopying()
		tapedeck.awaitLiveCopying(old)
	})
	tapedeck.awaitGroup(old.commit(10), 1000) // MirrorMaker maps only every hundredth offset
	tapedeck.checkSettings()
	for topic := range migratedTopics {
		want := old.firstCopies(topic)
		tapedeck.eventually(tapedeck.context(), func() error {
			if got := tapedeck.firstCopies(topic); !slices.Equal(got, want) {
				return fmt.Errorf("the copy of %s has %d records that differ from the %d in Kafka", topic, len(got), len(want))
			}
			return nil
		})
	}
	compareTimeLookups(old, tapedeck, applications.began)
}

// firstCopies returns a topic's records by partition, without those that a producer has sent again.
func (s side) firstCopies(topic string) (records []string) {
	var total int64
	starts := must(s.admin.ListStartOffsets(s.context(), s.prefix+topic))
	s.ends(topic).Each(func(end kadm.ListedOffset) { total += end.Offset - starts[end.Topic][end.Partition].Offset })
	stored := s.consume(s.prefix+topic, int(total))
	slices.SortStableFunc(stored, func(a, b *kgo.Record) int { return int(a.Partition - b.Partition) })
	seen := map[string]bool{}
	for _, r := range stored {
		text := fmt.Sprintf("%d %q %q %t %d %q", r.Partition, r.Key, r.Value, r.Value == nil, r.Timestamp.UnixMilli(),
			r.Headers)
		if !seen[text] {
			seen[text] = true
			records = append(records, text)
		}
	}
	return records
}

// fill creates the topics with their history, and the group billing. That also has an offset in the empty topic quiet.
func (s side) fill() *load {
	for topic, settings := range migratedTopics {
		configs := map[string]*string{}
		for key, value := range settings {
			configs[key] = &value
		}
		must(s.admin.CreateTopic(s.context(), migratedPartitions, -1, configs, topic))
	}
	must(s.admin.CreateTopic(s.context(), 1, -1, map[string]*string{"retention.ms": new("-1")}, "quiet"))
	applications := &load{began: time.Now()}
	check(s.t, applications.produce(s.context(), s.franz(), historyRecords))
	var trimmed, quiet kadm.Offsets
	trimmed.AddOffset("orders", 0, 100, -1) // so that offsets differ between the clusters
	check(s.t, must(s.admin.DeleteRecords(s.context(), trimmed)).Error())
	quiet.AddOffset("quiet", 0, 0, -1)
	check(s.t, s.admin.CommitAllOffsets(s.context(), "billing", quiet))
	s.commit(500)
	return applications
}

func (s side) killWhileCopying() {
	s.awaitCopying()
	victim := s.Node(must(s.leaderOf(s.prefix + "ledger")))
	victim.Kill()
	s.awaitCopying()
	check(s.t, victim.Start(s.context()))
}

// checkSettings also covers the keys without effect, which the guide's verify ignores.
func (s side) checkSettings() {
	for topic, settings := range migratedTopics {
		described := map[string]string{}
		for _, config := range must(s.admin.DescribeTopicConfigs(s.context(), s.prefix+topic))[0].Configs {
			described[config.Key] = config.MaybeValue()
		}
		for key, want := range settings {
			if described[key] != want {
				s.t.Errorf("the copy of %s has %s=%s, want %s", topic, key, described[key], want)
			}
		}
	}
}

// startMirrorShell returns a shell whose mm2.log is printed if the test fails.
func startMirrorShell(s side) *shell {
	sh := startShell(s.cluster)
	s.t.Cleanup(func() {
		if log, _ := os.ReadFile(filepath.Join(sh.dir, "mm2.log")); s.t.Failed() {
			s.t.Logf("MirrorMaker:\n%s", log[max(0, len(log)-20_000):])
		}
	})
	return sh
}

// migrate follows the manual. forOld has the properties that MirrorMaker needs to write to the old cluster.
func migrate(old, tapedeck side, forOld string) {
	const maxRepeated = 200
	t, blocks := old.t, shellBlocks("guides/kafka-migration.md")
	if len(blocks) != 7 {
		t.Fatalf("the guide has %d blocks of commands; update this test", len(blocks))
	}
	variables, copying, setInherited := blocks[0], blocks[1], blocks[3]
	verify := strings.TrimSpace(blocks[2])
	stopCopy, goBack := blocks[5], blocks[6]
	awaitCopy, _, _ := strings.Cut(blocks[4], "sleep 30") // awaitGroup takes its place
	sh := startMirrorShell(tapedeck)
	sh.run(variables + fmt.Sprintf(`OLD=%s NEW=%s TOPICS="$TOPICS|quiet"`, old.bootstrap(), tapedeck.bootstrap()))

	applications := old.fill()
	old.fillCompressed()
	applications.during(old, func() {
		// Only MirrorMaker gets the compressed topic, because verify takes seconds for each.
		sh.run(fmt.Sprintf("VERIFIED=$TOPICS TOPICS=\"$TOPICS|%s\"\n%sTOPICS=$VERIFIED", compressedTopic, copying))
		tapedeck.killWhileCopying()
		tapedeck.awaitLiveCopying(old)
	})
	position := old.commit(10)
	if isKafka := forOld != ""; isKafka {
		contains(t, sh.run("! TOPICS=prices "+verify), "the settings differ", "retention.ms=7776000000")
		sh.run(setInherited)
	}
	contains(t, sh.run(awaitCopy), "ledger: equal", "orders: equal", "prices: equal")
	tapedeck.awaitGroup(position, maxRepeated)
	sh.run(stopCopy)
	if _, ok := must(tapedeck.admin.FetchOffsets(tapedeck.context(), "billing")).Lookup("quiet", 0); !ok {
		t.Error("the group has no offset in the empty topic")
	}
	tapedeck.awaitGroup(position, maxRepeated)
	compareTimeLookups(old, tapedeck, applications.began)
	tapedeck.checkSettings()
	tapedeck.checkCompressedCopy(old)
	if got := len(tapedeck.consume("ledger", applications.next)); got != applications.next {
		t.Errorf("the copy of ledger has %d records, want %d", got, applications.next)
	}

	check(t, applications.produce(tapedeck.context(), tapedeck.franz(), 500))
	contains(t, sh.run("! "+verify), "the records differ")
	applications.during(tapedeck, func() {
		check(t, os.WriteFile(filepath.Join(sh.dir, "extra.properties"), []byte(forOld), 0o600))
		sh.run(goBack)
		old.awaitLiveCopying(tapedeck)
	})
	position = tapedeck.commit(10)
	sh.run(awaitCopy)
	old.awaitGroup(position, maxRepeated)
	if *full {
		sh.run(strings.Replace(stopCopy, "cut-over", "cut-back", 1))
		old.awaitGroup(position, maxRepeated)
		contains(t, sh.run("! TOPICS=misspelled "+verify), "no topic matches")
	}
}

// leaderOf returns the node that leads partition 0.
func (s side) leaderOf(topic string) (string, error) {
	for _, n := range s.Nodes {
		if slices.Contains(s.LedBy(s.context(), topic, n.ID), 0) {
			return n.ID, nil
		}
	}
	return "", fmt.Errorf("partition 0 of %s has no leader", topic)
}
