package apply

import (
	"fmt"
	"testing"
)

func checkDecisions[R any](t *testing.T, k *kind[R]) {
	t.Helper()
	for _, f := range k.fields {
		if f.effects == nil {
			t.Errorf("decide whether a change of %s.%s widens access or can lose messages: set its effects, "+
				"if only to harmless", k.section, f.name)
		}
	}
}

func TestEveryFieldHasADecision(t *testing.T) {
	checkDecisions(t, &topics)
	checkDecisions(t, &subscriptions)
	checkDecisions(t, &grants)
	checkDecisions(t, &quotas)
}

func TestEffectsOfASubscription(t *testing.T) {
	const (
		isNew   = "new"
		letters = "max-attempts: 5, dead-letter-topic: dead"
		push    = "push-url: 'http://h/hunter2'"
		sooner  = "\n  * uses up attempts sooner, so more messages can become dead letters"
		widens  = "\n  * can show its consumers messages that the old filter excludes"
	)
	for _, c := range []struct{ have, want, effects string }{
		{isNew, "filter: has(attributes.a), ack-deadline: 1s", ""},
		{isNew, "from: latest", "\n  * does not deliver the messages before its start"},
		{isNew, "expire: 1d", "\n  * deletes the subscription once it is unused for 1d"},
		{isNew, push, "\n  * sends its messages to http://h/..., with your permissions"},
		{isNew, letters, "\n  * gives up on a message after attempt 5\n  * shows failed messages to the consumers of dead"},
		{"", "expire: 1d", "\n  ! deletes the subscription once it is unused for 1d"},
		{"filter: has(attributes.a)", "", widens},
		{"filter: has(attributes.a)", "filter: has(attributes.b)",
			widens + "\n  ! acknowledges the waiting messages that do not match; the old filter does not bring them back"},
		{"ack-deadline: 1m", "", ""},
		{letters + ", ack-deadline: 1m, session-timeout: 1m", letters, sooner},
		{letters + ", max-backoff: 10m", letters, sooner},
		{letters, letters + ", min-backoff: 10ms", sooner},
		{letters, letters + ", ack-deadline: 1m", ""},
		{letters, "", ""},
		{letters, "max-attempts: 9, dead-letter-topic: other", "\n  * shows failed messages to the consumers of other"},
		{letters, letters + ", circuit-breaker: false",
			"\n  * lets an outage use up attempts, so healthy messages can become dead letters"},
		{push + ", push-secret-file: secret", push,
			"\n  * stops signing, so the endpoint must accept requests from anyone or refuse all"},
		{push, push + ", push-concurrency: 1", ""},
		{push, "", "\n  * stops the push; unless a consumer pulls the messages, retention deletes them"},
	} {
		spec := func(fields string) subscription {
			if fields == isNew {
				return subscriptions.defaults
			}
			files, err := load(t, fmt.Sprintf("subscriptions: [{name: t/s, mode: shared, %s}]", fields))
			must(t, err)
			return files.subscriptions["t/s"].spec
		}
		have := spec(c.have)
		want := spec(c.want).reachableFrom(&have)
		var change Change
		change.addEffects(subscriptions.effects(&have, &want))
		if got := change.String(); got != change.subject()+c.effects {
			t.Errorf("from {%s} to {%s}: got%s\nwant%s", c.have, c.want, got, c.effects)
		}
	}
}

func TestThePlanNamesEachLimitThatItLifts(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	explained := func(text string, prune ...string) string {
		plan, err := admin.plan(text, prune...)
		must(t, err)
		admin.execute(plan)
		return changesOf(plan)
	}
	const all = "- {principal: '*', publish-rate: 1MiB, consume-rate: 20MiB, connections: 100}\n"
	admin.apply("quotas:\n" + all + "- {principal: slow, publish-rate: 1KiB, consume-rate: 1GiB, connections: 100}")
	wantText(t, explained("quotas: [{principal: team, publish-rate: 5MiB, consume-rate: 0, connections: 0}]"),
		`create quota team
  publish-rate: 5MiB
  * raises the publish-rate limit of 1MiB that the quota * sets to 5MiB
  * lifts the consume-rate limit of 20MiB that the quota * sets
  * lifts the connections limit of 100 that the quota * sets`)
	wantText(t, explained("quotas:\n"+all+"- {principal: team, publish-rate: 0}", "*"), `update quota team
  publish-rate: 5MiB -> 0
  * lifts the publish-rate limit of 5MiB
delete quota slow
  * raises the publish-rate limit of 1KiB to 1MiB`)
	wantText(t, explained("quotas: [{principal: team}]", "*"), `delete quota *
  * lifts the publish-rate limit of 1MiB
  * lifts the consume-rate limit of 20MiB
  * lifts the connections limit of 100`)
	wantText(t, explained("rules: [{principal: 'oidc-group:ops', permissions: consume, resource: a.*}]"),
		`create rule oidc-group:ops consume a.*
  * lets every member of ops read and acknowledge the messages of everything whose name begins with "a."`)
}
