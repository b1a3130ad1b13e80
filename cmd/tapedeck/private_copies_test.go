package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestAReaderWithoutASubscriptionGetsNoPrivateCopy(t *testing.T) {
	n := startDeletingNode(t)
	n.ok("", "topic create dead --replicas 1")
	n.ok("", "topic create prices --replicas 1")
	n.ok("", "subscription create prices/a --max-attempts 1 --dead-letter-topic dead")
	for _, price := range []string{"first\n", "second\n"} {
		n.ok(price, "pub prices")
		n.ok("old\nold\nold\n", "pub dead --attribute tapedeck.dead-letter.topic=prices "+
			"--attribute tapedeck.dead-letter.subscription=prices/a")
		n.ok("", "dlq redrive dead")
	}

	n.matches("fetch prices --format payload", "^first\nsecond\n$")
	n.matches("fetch prices/0@1 --max 1 --format payload", "(?s)^second\n.*offset 1 .*--private-copies")
	n.matches("fetch prices/0@5 --format payload", "^[^\n]*offset 5 .*--private-copies.*\n$")
	n.matches("fetch prices/0@1 --max 1 --format payload --private-copies", "^old\n")
	n.ok("", "search prices old", "found 0 messages in 2 of 2 messages")
	// An empty response would pass for the end of the log.
	for offset, want := range map[string]int{"0": 1, "1": 1, "5": 0, `5,"privateCopies":true`: 2} {
		resp, err := http.Post("http://"+n.server+"/tapedeck.v1.PubSubService/Fetch", "application/json",
			strings.NewReader(`{"topic":"prices","maxMessages":2,"offset":`+offset+`}`))
		noError(t, err)
		body, err := io.ReadAll(resp.Body)
		noError(t, err)
		noError(t, resp.Body.Close())
		if resp.StatusCode != http.StatusOK || strings.Count(string(body), `"payload"`) != want {
			t.Errorf("from offset %s, want %d messages in %s", offset, want, body)
		}
	}

	noError(t, n.cluster.Stop("n1"))
	out, report := export(t, 0, n.dir, "--topic", "prices")
	if strings.Count(out, "\n") != 2 || !strings.Contains(report, "offsets 1 to 3 are left out") {
		t.Errorf("got:\n%s%s", out, report)
	}
}
