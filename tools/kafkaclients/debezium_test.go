//go:build integration

package kafkaclients

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const (
	// Both tables get the same changes. The first topic keeps every event, and the second is compacted.
	ordersTopic    = "shop.public.orders"
	customersTopic = "shop.public.customers"

	debeziumConfig = `{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector",
		"plugin.name": "pgoutput",
		"database.hostname": "127.0.0.1",
		"database.port": %q,
		"database.user": "postgres",
		"database.dbname": "postgres",
		"topic.prefix": "shop",
		"topic.creation.default.replication.factor": "2",
		"topic.creation.default.partitions": "3",
		"topic.creation.default.compression.type": "zstd",
		"topic.creation.default.retention.ms": "-1",
		"topic.creation.groups": "keyed",
		"topic.creation.keyed.include": ".*customers",
		"topic.creation.keyed.partitions": "2",
		"topic.creation.keyed.cleanup.policy": "compact",
		"topic.creation.keyed.min.cleanable.dirty.ratio": "0.1",
		"topic.creation.keyed.segment.ms": "600000"}`
)

// shop changes the database, and models the events of each row.
type shop struct {
	*postgres
	events [][]string // by ID
}

// onBothTables runs statements in which TABLE_NAME stands for the table, and IDS for the next count IDs.
func (s *shop) onBothTables(count int, sql string) {
	sql = strings.ReplaceAll(sql, "IDS", fmt.Sprintf("generate_series(%d, %d)", len(s.events), len(s.events)+count-1))
	s.exec(strings.ReplaceAll(sql, "TABLE_NAME", "orders") + strings.ReplaceAll(sql, "TABLE_NAME", "customers"))
}

func (s *shop) create(rows int) {
	s.onBothTables(rows, `CREATE TABLE TABLE_NAME (id int PRIMARY KEY, state text);
		INSERT INTO TABLE_NAME SELECT IDS, 'old';`)
	s.events = slices.Repeat([][]string{{"r old"}}, rows)
}

// change inserts and updates new rows, and deletes every third one.
func (s *shop) change(rows int) {
	s.onBothTables(rows, `INSERT INTO TABLE_NAME SELECT IDS, 'new';
		UPDATE TABLE_NAME SET state = 'paid' WHERE id IN (SELECT IDS);
		DELETE FROM TABLE_NAME WHERE id IN (SELECT IDS) AND id % 3 = 0;`)
	for range rows {
		events := []string{"c new", "u paid"}
		if len(s.events)%3 == 0 {
			events = append(events, "d ", "tombstone")
		}
		s.events = append(s.events, events)
	}
}

func (s *shop) eventCount() int { return len(slices.Concat(s.events...)) }

// parseChange returns the row's ID and the event in the form of shop.events.
func parseChange(t *testing.T, r *kgo.Record) (id int, event string) {
	var key struct{ Payload struct{ ID int } }
	check(t, json.Unmarshal(r.Key, &key))
	if r.Value == nil {
		return key.Payload.ID, "tombstone"
	}
	var value struct {
		Payload struct {
			Op    string
			After struct{ State string }
		}
	}
	check(t, json.Unmarshal(r.Value, &value))
	return key.Payload.ID, value.Payload.Op + " " + value.Payload.After.State
}

// stored returns the sum of a topic's end offsets, or less if some are unavailable.
func (s *shop) stored(admin *kadm.Client, topic string) (sum int) {
	ends, _ := admin.ListEndOffsets(s.c.context(), topic) // the topic may not exist yet
	ends.Each(func(end kadm.ListedOffset) { sum += int(max(end.Offset, 0)) })
	return sum
}

// await requires every event in orders, in order, and the last one of each row in customers.
// Debezium delivers at least once, so it returns the number of repeated events in orders.
func (s *shop) await(worker *jvm) (repeated int) {
	c, admin := s.c, kadm.NewClient(s.c.franz())
	c.t.Helper()
	c.eventually(worker.running, func() error {
		if got := min(s.stored(admin, ordersTopic), s.stored(admin, customersTopic)); got < s.eventCount() {
			return fmt.Errorf("a topic has %d of %d events", got, s.eventCount())
		}
		history, latest := map[int][]string{}, map[int]string{}
		orders, _ := c.readToEnd(ordersTopic)
		for _, r := range orders {
			if id, event := parseChange(c.t, r); !slices.Contains(history[id], event) {
				history[id] = append(history[id], event)
			}
		}
		customers, _ := c.readToEnd(customersTopic)
		for _, r := range customers {
			id, event := parseChange(c.t, r)
			latest[id] = event
		}
		for id, want := range s.events {
			if !slices.Equal(history[id], want) || latest[id] != want[len(want)-1] {
				return fmt.Errorf("row %d has the events %q and the latest %q, want %q", id, history[id], latest[id], want)
			}
		}
		repeated = len(orders) - s.eventCount()
		return nil
	})
	return repeated
}

// expectTopic requires three replicas, the partition count and the settings in the form key=value.
func (c *cluster) expectTopic(topic string, partitions int, settings ...string) {
	c.t.Helper()
	admin := kadm.NewClient(c.franz())
	got := must(admin.ListTopics(c.context(), topic))[topic].Partitions
	if len(got) != partitions || got.NumReplicas() != 3 {
		c.t.Errorf("%s has %d partitions with %d replicas, want %d with 3", topic, len(got), got.NumReplicas(), partitions)
	}
	var described []string
	for _, config := range must(admin.DescribeTopicConfigs(c.context(), topic))[0].Configs {
		described = append(described, config.Key+"="+config.MaybeValue())
	}
	for _, setting := range settings {
		if !slices.Contains(described, setting) {
			c.t.Errorf("%s lacks %s in %q", topic, setting, described)
		}
	}
}

func TestEcosystemDebezium(t *testing.T) {
	skipSlowEcosystemTest(t)
	c := start(t, false)
	address := must(ports.Reserve(1))[0]
	properties := filepath.Join(t.TempDir(), "worker.properties")
	plugins := filepath.Dir(c.jars("testdata/debezium/pom.xml"))
	check(t, os.WriteFile(properties,
		fmt.Appendf(nil, workerProperties+"plugin.path=%s\n", c.bootstrap(), address, plugins), 0o600))
	startWorker := func() *jvm {
		return c.startJVM(c.jars()+"/*", "org.apache.kafka.connect.cli.ConnectDistributed", properties)
	}
	connector := "http://" + address + "/connectors/shop/"
	db := &shop{postgres: c.startPostgres()}
	db.create(100)

	worker := startWorker()
	worker.rest("PUT", connector+"config", fmt.Sprintf(debeziumConfig, db.port), "")
	db.await(worker)
	c.expectTopic(ordersTopic, 3, "cleanup.policy=delete", "compression.type=zstd", "retention.ms=-1")
	c.expectTopic(customersTopic, 2, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.1", "segment.ms=600000")
	db.change(100)
	if repeated := db.await(worker); repeated != 0 {
		t.Errorf("%d events were repeated without a fault", repeated)
	}

	// If the worker lost its offsets, it would take a second snapshot, whose events the model lacks.
	worker.stop()
	db.change(100)
	worker = startWorker()
	t.Logf("%d events were repeated after the worker's restart", db.await(worker))

	// The node dies while the connector works through a backlog, and stays down until that is done.
	admin := kadm.NewClient(c.franz())
	victim := c.Node(must(newSide(c, c.brokers...).leaderOf(ordersTopic)))
	before := db.stored(admin, ordersTopic)
	db.change(5000)
	var storedAtKill int
	c.eventually(worker.running, func() error {
		if storedAtKill = db.stored(admin, ordersTopic); storedAtKill <= before {
			return fmt.Errorf("the topic stays at %d events", storedAtKill)
		}
		return nil
	})
	victim.Kill()
	db.change(100)
	db.await(worker)
	check(t, victim.Start(c.context()))
	db.change(100)
	t.Logf("a node was killed after %d of %d events per table; %d were repeated in all",
		storedAtKill, db.eventCount(), db.await(worker))
	worker.rest("GET", connector+"tasks/0/status", "", `"state":"RUNNING"`)
	worker.stop()
}
