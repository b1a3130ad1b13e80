package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
)

// post calls the API as a person with curl does.
func (s shell) post(method, body string, into any) {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost,
		s.server+"/tapedeck.v1.PubSubService/"+method, bytes.NewReader([]byte(body)))
	if err != nil {
		s.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		s.t.Fatalf("%s: %s: %s %v", method, resp.Status, text, err)
	}
	if err := json.Unmarshal(text, into); err != nil {
		s.t.Fatalf("%s: %s: %v", method, text, err)
	}
}

func TestDeadLettersAndBack(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 3, "").Nodes[0].URL()}
	s.ok("", "topic create orders")
	s.ok("", "topic create dead --partitions 2")
	s.fails("subscription create orders/mail --max-attempts 2", "requires a --dead-letter-topic")
	s.ok("", "subscription create orders/mail --max-attempts 2 --dead-letter-topic dead --min-backoff 1ms")
	s.ok("", "subscription get orders/mail", "max attempts       2", "dead-letter topic  dead")
	s.fails("topic create orders --partitions 3", "partitions is 1, not 3", "tapedeck topic update NAME")
	s.fails("topic delete orders", "orders/mail", "--force")
	s.fails("topic create jöbs", `"jöbs" has 'ö' at position 1`)
	s.fails("pub orders --partition 9", `--partition 9 is out of range; the partition count of topic "orders" is 1`)
	s.ok("ann:bad\nbob:good\n", "pub orders --key-separator : --attribute till=4")
	s.ok("", "fetch orders --max 1", "continue with --offset 1")

	var pulled struct {
		Generation string
		Messages   []struct {
			Offset  string
			Attempt int
		}
	}
	for attempt := 1; attempt <= 2; attempt++ {
		for pulled.Messages = nil; len(pulled.Messages) == 0; {
			s.post("Pull", `{"subscription":"orders/mail","member":"m","maxMessages":1,"wait":"5s"}`, &pulled)
		}
		if m := pulled.Messages[0]; m.Offset != "0" || m.Attempt != attempt {
			t.Fatalf("attempt %d: %+v", attempt, pulled)
		}
		s.post("Nack", `{"subscription":"orders/mail","member":"m","generation":"`+pulled.Generation+
			`","offsets":[{"partition":0,"offsets":["0"]}],"error":"no\u001b[2Jmail"}`, &struct{}{})
	}
	s.post("LeaveSubscription", `{"subscription":"orders/mail","member":"m"}`, &struct{}{})
	if out := s.ok("", "sub orders/mail --max 1"); !strings.Contains(out, "good") {
		t.Fatalf("the message behind the dead one did not come:\n%s", out)
	}

	list := s.ok("", "dlq list dead", "orders/0@0", "2         waiting  ann", "nacked on attempt 2 of 2", `no\x1b[2Jmail`)
	fields := strings.Fields(strings.Split(list, "\n")[1])
	s.ok("", "dlq show dead "+fields[0]+" "+fields[1], "orders/0@0", "bad", "attribute till  4", `no\x1b[2Jmail`)
	s.ok("", "dlq list dead --json", `"tapedeck.dead-letter.attempts"`, `"redrive":"waiting"`)
	s.ok("", "dlq show dead "+fields[0]+"/"+fields[1], "orders/0@0", "bad")
	s.fails("dlq show dead zero", "PARTITION/OFFSET")
	s.fails("dlq show dead 0 77", "77")

	s.ok("", "dlq redrive dead", "sent 1 message back")
	s.ok("", "dlq redrive dead", "sent 0 messages back") // it remembers
	s.ok("", "dlq list dead", "2         redriven  ann")
	s.ok("", "dlq list dead --json", `"tapedeck.dead-letter.attempts"`, `"redrive":"redriven"`)
	back := s.ok("", "sub orders/mail --max 1 --json", `"bad"`)
	if strings.Contains(back, "tapedeck.dead-letter.") {
		t.Fatalf("it still says that it is a dead letter:\n%s", back)
	}
}

// A letter that cannot be sent back holds up none behind it, and can go later.
func TestALetterWithoutATopicIsPassedOver(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create dead --replicas 1")
	s.ok("", "topic create there --replicas 1 --max-message-bytes 1024")
	s.ok("", "subscription create there/s --max-attempts 1 --dead-letter-topic dead")
	letter := " --attribute tapedeck.dead-letter.subscription=there/s --attribute tapedeck.dead-letter.topic="
	s.ok("first\n", "pub dead"+letter+"gone")
	s.ok("second\n", "pub dead"+letter+"there")
	s.ok("third\n", "pub dead")
	s.ok(strings.Repeat("x", 2000)+"\n", "pub dead"+letter+"there")
	s.ok("fifth\n", "pub dead"+letter+"there")

	s.fails("dlq redrive dead", "2 messages republished, 3 skipped and left in dead",
		`topic "gone" has no subscription that sends dead letters here: 0/0`, "(no source topic attribute): 0/2", ": 0/3\n",
		"they still wait", "tapedeck dlq dismiss dead PARTITION/OFFSET")
	s.ok("", "sub there/s --max 2", "second", "fifth")
	s.ok("", "dlq list dead", "no topic", "redriven")
	s.fails("dlq redrive dead", "0 messages republished, 3 skipped")

	s.fails("dlq redrive dead --to gone", `topic "gone" does not exist`)
	s.fails("dlq redrive dead 0/0 --to gone", `topic "gone" does not exist`)
	s.fails("dlq redrive dead 0/9", "offsets 0 to 4")
	s.ok("", "topic create gone --replicas 1")
	s.ok("", "dlq redrive dead 0/0 --to gone", "sent 1 message back")
	s.ok("", "sub gone/check --create --max 1", "first")
}

// A redrive that sends nothing has no place to remember: the topic is as it was.
func TestARedriveOfNothingLeavesNothing(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create orders --replicas 1")
	s.ok("", "dlq redrive orders", "sent 0 messages back")
	s.ok("one\n", "pub orders")
	s.fails("dlq redrive orders", "(no source topic attribute): 0/0")
	s.ok("", "topic delete orders", "deleted")
}

func TestRedriveDoesNotTrustAForgedOrigin(t *testing.T) {
	t.Parallel()
	s := shell{t, startTestCluster(t, 1, "").Nodes[0].URL()}
	s.ok("", "topic create team.dead --replicas 1")
	s.ok("", "topic create payroll --replicas 1")
	s.ok("bonus\n", "pub team.dead --attribute tapedeck.dead-letter.topic=payroll")
	s.ok("", "dlq list team.dead", "no source")
	s.ok("", "dlq show team.dead 0/0", "unconfirmed")
	s.fails("dlq redrive team.dead", `topic "payroll" has no subscription`, "--to")
	s.fails("dlq redrive team.dead 0/0", `topic "payroll" has no subscription`)
	if out := s.ok("", "fetch payroll"); strings.Contains(out, "bonus") {
		t.Fatalf("the forged dead letter was published:\n%s", out)
	}
}
