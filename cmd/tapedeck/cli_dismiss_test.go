package main

import (
	"strings"
	"testing"
)

func TestDryRunAndDismissal(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create dead --replicas 1")
	s.ok("", "topic create orders --replicas 1")
	s.ok("", "subscription create orders/mail --max-attempts 1 --dead-letter-topic dead")
	// A request takes at most 1,000 letters.
	s.ok(strings.Repeat("x\n", 1002), "pub dead --attribute tapedeck.dead-letter.topic=orders "+
		"--attribute tapedeck.dead-letter.subscription=orders/mail")
	s.ok("stray\n", "pub dead")
	s.ok("", "dlq list dead --max 1", "SUBSCRIPTION", "orders/mail")

	s.ok("", "dlq redrive dead --dry-run", "would send 1002 messages back", "1002 to subscription orders/mail",
		"would skip 1", "0/1002")
	s.ok("", "dlq redrive dead --dry-run --to orders --max 3", "3 to every subscription of orders")
	s.ok("", "subscription get orders/mail --json", `"waiting":"1003"`)

	s.fails("dlq dismiss dead", "--all")
	s.fails("dlq dismiss dead 0/1 --all", "not both")
	s.ok("", "dlq dismiss dead 0/1,0/1", "dismissed 1 dead letter")
	s.ok("", "subscription create orders/ship --max-attempts 1 --dead-letter-topic dead")
	s.ok("", "subscription get orders/mail", "at most 1002")
	s.ok("", "dlq dismiss dead --all", "dismissed 1002 dead letters")
	s.ok("", "dlq redrive dead", "sent 0 messages back")
	s.ok("", "dlq redrive dead 0/1", "sent 1 message back")

	s.ok("", "subscription create dead/triage --mode shared --pubsub-name projects/p/subscriptions/triage")
	s.ok("late\n", "pub dead")
	s.ok("", "subscription get orders/mail", "0, apart from the backlog of dead/triage")
}

// withLetters creates orders/mail and its dead-letter topic, and returns the command that adds letters.
func withLetters(t *testing.T) (s shell, pub string) {
	s = shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create dead --replicas 1")
	s.ok("", "topic create orders --replicas 1 --max-message-bytes 1024")
	s.ok("", "subscription create orders/mail --max-attempts 1 --dead-letter-topic dead")
	return s, "pub dead --attribute tapedeck.dead-letter.topic=orders " +
		"--attribute tapedeck.dead-letter.subscription=orders/mail"
}

func TestSkippedLettersKeepWaiting(t *testing.T) {
	t.Parallel()
	s, pub := withLetters(t)
	// The skipped letters fill more than one request.
	s.ok(strings.Repeat(strings.Repeat("x", 1100)+"\n", 1001)+"a\nb\n", pub)
	s.fails("dlq redrive dead", "2 messages republished, 1001 skipped")
	s.ok("", "subscription get orders/mail --json", `"waiting":"1001"`)

	s.ok("", "topic update orders --max-message-bytes 4096")
	s.ok("", "subscription delete orders/mail")
	s.fails("dlq redrive dead", "0 messages republished, 1001 skipped")
	s.ok("", "dlq dismiss dead 0/0", "dismissed 1 dead letter")
	s.ok("", "subscription create orders/mail --max-attempts 1 --dead-letter-topic dead")
	s.ok("", "dlq redrive dead", "sent 1000 messages back")

	s.ok("stray\n", "pub dead")
	s.ok("c\nd\n", pub)
	s.fails("dlq redrive dead --max 1", "1 message republished, 1 skipped")
	s.ok("", "subscription get orders/mail --json", `"waiting":"2"`)
}

func TestRedriveAfterAFilterChange(t *testing.T) {
	t.Parallel()
	s, pub := withLetters(t)
	s.ok("old\nolder\n", pub)
	s.ok("new\n", pub+" --attribute v=2")
	s.ok("", `subscription update orders/mail --filter has(attributes.v)`)
	const reason = `the filter of subscription "orders/mail" rejects it: 0/0 0/1`
	s.ok("", "dlq redrive dead --only-failed --dry-run", "1 to subscription orders/mail", "would skip 2", reason)
	s.fails("dlq redrive dead --only-failed", "1 message republished, 2 skipped", reason)
	s.ok("", "dlq redrive dead --dry-run --to orders", "would send 2",
		"warning: subscription orders/mail does not receive")

	s.ok("", "subscription update orders/mail --filter true")
	s.ok("", "dlq redrive dead --only-failed", "sent 2 messages back")
	s.ok("", "sub orders/mail --max 3", "new", "older")
}

func TestDeadLetterCommandsRefuseTheSourceTopic(t *testing.T) {
	t.Parallel()
	s, _ := withLetters(t)
	s.ok("one\n", "pub orders")
	for _, command := range []string{"dismiss orders --all", "dismiss orders 0/0", "redrive orders",
		"redrive orders --dry-run", "list orders"} {
		s.fails("dlq "+command, "orders is not a dead-letter topic", "their dead letters to dead")
	}
	s.ok("", "topic create plain --replicas 1")
	s.ok("one\n", "pub plain")
	s.fails("dlq dismiss plain --all", "plain is not a dead-letter topic")

	// A dead-letter topic can have its own.
	s.ok("", "subscription create dead/triage --max-attempts 1 --dead-letter-topic plain")
	s.ok("", "dlq dismiss dead --all", "dismissed 0 dead letters")
}
