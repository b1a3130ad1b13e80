package apply

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/pubsub"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// startPubsub returns a user of a new node, and a function that calls its Pub/Sub API in the project pp.
func startPubsub(t *testing.T) (user, func(method, path, body string)) {
	cluster := livetest.StartWith(t, 1, livetest.Options{Configure: func(c *live.Config) {
		c.Adapter = pubsub.Config{Partitions: 1}.Adapter
	}})
	return user{t: t, addresses: cluster.Addresses()}.with(""), func(method, path, body string) {
		t.Helper()
		url := "http://" + cluster.Addresses()[0] + "/v1/projects/pp/" + path
		req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
		must(t, err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		must(t, resp.Body.Close())
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %s", method, path, resp.Status)
		}
	}
}

func TestTheEndOfAnExtendedRetentionIsALoss(t *testing.T) {
	t.Parallel()
	admin, rest := startPubsub(t)
	const topic = "topics: [{name: pp.top, replicas: 1, retention: 1h}]\n"
	admin.apply(topic)
	for name, retention := range map[string]string{"day": "86400s", "week": "604800s", "week2": "604800s"} {
		rest(http.MethodPut, "subscriptions/"+name,
			`{"topic":"projects/pp/topics/top","messageRetentionDuration":"`+retention+`"}`)
	}
	declare := func(fields ...string) string {
		return "subscriptions: [{mode: shared, from: latest, name: pp.top/pp." +
			strings.Join(fields, "}, {mode: shared, from: latest, name: pp.top/pp.") + "}]"
	}
	for text, want := range map[string]string{
		declare("week, expire: 2d"):                                         "",
		declare("week, expire: 2d", "week2, expire: 2d"):                    "week 1d, week2 1d",
		declare("day, expire: 2d", "week, expire: 2d", "week2, expire: 2d"): "day 1h, week 1h, week2 1h",

		"subscriptions: []": "", // they are not pruned
		"topics: []":        "", // the topic's own deletion says it
	} {
		plan, err := admin.plan(text, "pp.*")
		must(t, err)
		var got []string
		for _, c := range plan.Changes {
			if _, tail, found := strings.Cut(c.String(), "! deletes messages of pp.top older than "); found {
				age, _, _ := strings.Cut(tail, ",")
				got = append(got, strings.TrimPrefix(c.Name, "pp.top/pp.")+" "+age)
			}
		}
		wantText(t, strings.Join(got, ", "), want)
	}
}

func TestPruningNamesTheSubscriptionsOfDeletedTopics(t *testing.T) {
	t.Parallel()
	admin, rest := startPubsub(t)
	rest(http.MethodPut, "topics/top", "{}")
	rest(http.MethodPut, "subscriptions/sub", `{"topic":"projects/pp/topics/top"}`)
	rest(http.MethodDelete, "topics/top", "")
	for prefix, isNamed := range map[string]bool{"pp.*": true, "other.*": false} {
		plan, err := admin.plan("topics: []\nsubscriptions: []\nrules: []", prefix)
		admin.wantNoChanges(plan, err)
		if strings.Contains(strings.Join(plan.Unmatched, ""), "pp.top/pp.sub of a deleted topic remains") != isNamed {
			t.Errorf("--prune %s has the notes %q", prefix, plan.Unmatched)
		}
	}
}

func TestPubsubSubscriptionsAndSnapshotsStayWithTheirClients(t *testing.T) {
	t.Parallel()
	admin, rest := startPubsub(t)
	rest(http.MethodPut, "topics/top", "{}")
	before := admin.dump()
	rest(http.MethodPut, "subscriptions/sub", `{"topic":"projects/pp/topics/top"}`)
	rest(http.MethodPut, "snapshots/snap", `{"subscription":"projects/pp/subscriptions/sub"}`)
	const named = "subscriptions that Pub/Sub clients have created (pp.top/_snapshot.pp.snap, pp.top/pp.sub) are "

	dump, notes, err := Dump(t.Context(), admin.Client, false)
	must(t, err)
	wantText(t, string(dump), before)
	wantText(t, notes[0], named+"left out, because apply could not create them again")
	plan, err := admin.plan(before, "*")
	admin.wantNoChanges(plan, err)
	wantText(t, strings.Join(plan.Unmatched, "\n"), named+"not pruned; tapedeck subscription delete removes one")
	if changes := admin.apply("topics: []", "*"); strings.Count(changes, "delete subscription") != 2 {
		t.Errorf("deleting the topic does not name its subscriptions:\n%s", changes)
	}
}
