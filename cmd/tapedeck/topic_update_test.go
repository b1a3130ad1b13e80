package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestPartitionsAreNotAddedOverABacklog(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	s.ok("", "subscription create orders/charge")
	s.ok("", "subscription create orders/jobs --mode shared")
	s.ok("", "subscription create orders/keyed --mode shared --key-ordered")
	s.ok("", "topic update orders --partitions 2")
	s.ok("ann:1\nbob:2\n", "pub orders --key-separator :")

	const grow = "topic update orders --partitions 3"
	s.fails(grow, "backlog of 2 in subscription orders/charge", "Stop the publishers", grow+" --force")
	s.fails(grow+" --replicas 1", "backlog")
	s.fails("apply --yes -f "+configFile(t, "topics: [{name: orders, replicas: 1, partitions: 3}]"), grow+" --force")
	patch, err := http.NewRequestWithContext(t.Context(), http.MethodPatch, s.server+"/v1/topics/orders",
		strings.NewReader(`{"partitions": 3}`))
	if err != nil {
		t.Fatal(err)
	}
	patch.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(patch)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if body, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(body), "backlog of 2") {
		t.Errorf("PATCH: %s, %s, %v", response.Status, body, err)
	}
	s.ok("", "topic create orders", "2 partitions")

	s.ok("", "sub orders/charge --max 2")
	s.fails(grow, "orders/keyed")
	s.ok("", "sub orders/keyed --max 2")
	s.ok("", grow, "partitions: 2 -> 3") // orders/jobs promises no order
	s.ok("ann:3\n", "pub orders --key-separator :")
	s.ok("", "topic update orders --partitions 4 --force", "partitions: 3 -> 4")
}

func TestACompactedTopicKeepsItsKeysThroughAnUpdate(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	for _, topic := range []string{"prices", "stock"} {
		s.ok("", "topic create "+topic+" --replicas 1 --cleanup compact --retention-bytes 1")
		s.ok("", "topic update "+topic+" --partitions 2")
		s.ok("lamp:24\n", "pub "+topic+" --key-separator :")
		s.fails("topic update "+topic+" --partitions 3", "is compacted and has messages", "new topic", "--force")
		s.fails("topic update "+topic+" --cleanup compact,delete", "beyond its size limit", "same update")
	}
	s.ok("", "topic update prices --cleanup delete --retention-bytes 0")
	s.fails("topic update prices --cleanup compact --partitions 3", "is compacted and has messages")
	// The plan has asked about this loss.
	s.ok("", "apply --yes -f "+configFile(t, "topics: [{name: stock, replicas: 1, partitions: 2, retention-bytes: 1}]"))
}

func TestPartitionsAreNotAddedOverAGroupsBacklog(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	for _, topic := range []string{"orders", "other"} {
		s.ok("", "topic create "+topic+" --replicas 1")
		s.ok("ann:1\nbob:2\n", "pub "+topic+" --key-separator :")
	}
	s.ok("", "group reset unrelated other earliest --create")
	s.ok("", "group reset billing orders 1 --create")
	const grow = "topic update orders --partitions 2"
	s.fails(grow, `backlog of 1 in consumer group "billing"`, grow+" --force")
	s.ok("", "group reset billing orders latest --yes")
	s.ok("", grow)
	s.ok("", "topic update other --partitions 2 --force")
}

func TestCompactionDoesNotStartOverABacklog(t *testing.T) {
	t.Parallel()
	s := singleNode(t)
	for _, topic := range []string{"read", "forced"} {
		s.ok("", "topic create "+topic+" --replicas 1")
		s.ok("", "subscription create "+topic+"/a --mode shared")
		s.ok("ada:lamp\nada:desk\n", "pub "+topic+" --key-separator :")
	}
	const compact = "topic update read --cleanup compact"
	s.fails(compact, "backlog of 2 in subscription read/a", compact+" --force")
	s.fails(compact+",delete", compact+",delete --force")
	s.fails("apply --yes -f "+configFile(t, "topics: [{name: read, replicas: 1, cleanup: compact}]"), compact+" --force")
	s.ok("", "sub read/a --max 2")
	s.ok("", "group reset billing read 1 --create")
	s.fails(compact, `backlog of 1 in consumer group "billing"`)
	s.ok("", "group reset billing read latest --yes")
	s.ok("", compact)

	s.ok("", "topic update forced --cleanup compact --force")
	s.ok("", "topic update forced --cleanup compact,delete")
}

func TestADeadLetterTopicIsNotCompacted(t *testing.T) {
	s := startWithOrders(t)
	const create = "subscription create orders/mail --max-attempts 3 --dead-letter-topic "
	s.ok("", "topic create prices --replicas 1 --cleanup compact")
	s.fails(create+"prices", "is compacted")
	s.ok("", create+"dead")
	s.fails("subscription update orders/mail --dead-letter-topic prices", "is compacted")
	s.fails("topic update dead --cleanup compact", "dead letter", "topic update dead --cleanup compact --force")

	s.ok("", "subscription skip orders/mail 0/0")
	s.await("fetch dead", "bad")
	s.ok("", "subscription delete orders/mail")
	s.fails("topic update dead --cleanup compact,delete", "dead letter")

	// A subscription that has a compacted one can still be declared and changed.
	s.ok("", create+"dead")
	s.ok("", "topic update dead --cleanup compact --force")
	s.ok("", create+"dead")
	s.ok("", "subscription update orders/mail --max-attempts 4 --dead-letter-topic dead")
}

func TestForceCountsOnlyOnTheCommandLine(t *testing.T) {
	s := singleNode(t)
	s.ok("", "topic create t --replicas 1")
	s.ok("", "subscription create t/a")
	refused := func(args string) {
		t.Helper()
		if out, code := s.run("", strings.Fields(args)...); code != 2 || !strings.Contains(out, "only on the command line") {
			t.Errorf("%s: exit code %d:\n%s", args, code, out)
		}
	}
	for _, config := range []string{"force: true", "topic: {force: true}"} {
		refused("topic update t --partitions 2 --config " + configFile(t, config))
		refused("topic delete t --config " + configFile(t, config))
	}
	refused("dlq dismiss t --config " + configFile(t, "all: true"))
	s.fails("topic delete t --config "+configFile(t, "force: false"), "t/a")
	t.Setenv("TAPEDECK_FORCE", "true")
	refused("topic delete t")
	s.ok("", "topic delete t --force --config "+configFile(t, "force: true"))
}
