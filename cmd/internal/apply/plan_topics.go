package apply

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
)

func (p *planner) planTopics() {
	for name, want := range p.files.topics {
		have, exists := p.have.topics[name]
		// A development cluster of one or two nodes has another default. It never costs an existing topic a replica.
		if !want.at.has("replicas") && p.have.defaultReplicas == 1 && have.Replicas <= 1 {
			want.spec.Replicas = 1
		}
		switch {
		case exists:
			p.updateTopic(&have, want)
		case p.have.permissions.ShowTopic(name):
			p.createTopic(want)
		default: // it may exist
			p.found.addf(want.at, "principal %q has no permission on topic %s", p.have.principal, name)
		}
	}
	for _, name := range sortedKeys(p.have.topics) {
		if p.prunesTopic(name) {
			p.deleteTopic(name)
		}
	}
}

func (p *planner) createTopic(want declared[topic]) {
	first := want.spec
	// The cluster refuses a compacted topic as a dead-letter topic, so compaction follows the subscriptions.
	if first.cleanup.Compacts() && p.files.sendDeadLettersTo(first.name) {
		first.cleanup = topics.defaults.cleanup
		compact := &tapedeckv1.UpdateTopicRequest{Topic: first.name, Force: true,
			Cleanup: changedCleanup(first.cleanup, want.spec.cleanup)}
		p.addTopicChange(&Change{Action: update, Name: first.name, at: want.at, stage: stage{phase: compactDeadLetters},
			Differences: topics.differences(&first, &want.spec, setting),
			Losses:      []string{"deletes all but the last dead letter of each key"},
			run: func(ctx context.Context, cl *client.Client) ([]string, error) {
				resp, err := cl.UpdateTopic(ctx, compact)
				return resp.GetWarnings(), err
			}})
	}
	p.addTopicChange(&Change{Action: create, Name: first.name, Differences: topics.initialSettings(&first),
		at: want.at, stage: stage{phase: defineTopics}, definition: first.request(), run: first.create})
}

func (f *Files) sendDeadLettersTo(topic string) bool {
	for _, s := range f.subscriptions {
		if s.spec.DeadLetterTopic == topic {
			return true
		}
	}
	return false
}

func (p *planner) addTopicChange(c *Change) {
	c.Kind = topics.noun
	p.need(c, auth.Manage, c.Name)
	p.add(c)
}

func (p *planner) prunesTopic(name string) bool {
	_, isDeclared := p.files.topics[name]
	return !isDeclared && p.files.has(topics.section) && p.options.prunes(name)
}

func (p *planner) updateTopic(have *topic, d declared[topic]) {
	refuseImmutable(p, &topics, have.name, have, d)
	if d.spec.partitions < have.partitions {
		p.found.addf(d.at.of("partitions"), "partitions of topic %s is %d and cannot be lowered to %d", have.name,
			have.partitions, d.spec.partitions)
	}
	want := d.spec.reachableFrom(have)
	differences := topics.differences(have, &want, setting)
	if len(differences) == 0 {
		return
	}
	c := &Change{Action: update, Name: have.name, Differences: differences,
		at: d.at, stage: stage{phase: defineTopics}, definition: want.request(),
		run: func(ctx context.Context, cl *client.Client) ([]string, error) { return want.update(ctx, cl, have) }}
	c.addEffects(topics.effects(have, &want))
	p.addTopicChange(c)
}

func (p *planner) deleteTopic(name string) {
	p.addTopicChange(&Change{Action: remove, Name: name, Losses: []string{"deletes its messages"},
		stage: stage{phase: deleteTopics},
		run: func(ctx context.Context, cl *client.Client) ([]string, error) {
			// Without force, the topic stays if it has a use that the plan does not know of.
			_, err := cl.DeleteTopic(ctx, &tapedeckv1.DeleteTopicRequest{Topic: name})
			return nil, err
		}})
}
