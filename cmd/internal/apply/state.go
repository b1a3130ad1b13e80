package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/compat"
)

// state is what the caller can see of a cluster.
type state struct {
	caller
	topics        map[string]topic
	subscriptions map[string]subscription
	rules         []auth.Rule // with quotas, empty unless the caller is an admin
	quotas        map[string]auth.Quota

	// ruleOrigins has the stored origins of each rule. The empty one stands for a grant without files.
	ruleOrigins    map[auth.Rule][]string
	recordsOrigins bool // the cluster version allows it
	// defaultReplicas is what the node gives a topic without a count. Nodes of 0.7.0 leave it 0.
	defaultReplicas uint32

	// ids has the ID of each topic and subscription, which changes when a name is used again.
	ids map[string]uint64
	// orphans are the subscriptions whose topic a Pub/Sub client has deleted. They and the remains of
	// their topics are not among the others, because no request could create them.
	orphans map[string]bool
	// extenders lists, by topic, the subscriptions that have a retention of their own.
	extenders map[string][]string
	// labeledTopics counts those with labels, which only the Pub/Sub API can change.
	labeledTopics int
}

type caller struct {
	isAuthenticated bool
	principal       string
	permissions     auth.Rules
	groupsOmitted   bool
}

const groupsOmittedText = "rules for your groups do not apply: the issuer omits the groups from the token, " +
	"because there are too many"

// seesNothing reports whether no rule shows the caller a topic or a subscription.
func (c *caller) seesNothing() bool {
	showsTopics := func(r auth.Rule) bool { return !strings.HasPrefix(r.Resource, auth.GroupPrefix) }
	return !slices.ContainsFunc(c.permissions, showsTopics)
}

func (c *caller) may(p auth.Permission, resource string) bool {
	return c.permissions.Allow(p, resource)
}

func readState(ctx context.Context, cl *client.Client) (*state, error) {
	me, err := cl.WhoAmI(ctx)
	if err != nil {
		return nil, err
	}
	cluster, err := cl.GetClusterIdentity(ctx)
	if err != nil {
		return nil, fmt.Errorf("describe the cluster: %w", err)
	}
	s := &state{
		recordsOrigins:  cluster.GetClusterVersion() >= uint32(compat.V8),
		defaultReplicas: cluster.GetDefaultReplicas(),
		ruleOrigins:     map[auth.Rule][]string{},
		caller: caller{isAuthenticated: me.GetAuthenticationEnabled(), principal: me.GetPrincipal(),
			permissions: rulesFromAPI(me.GetRules()), groupsOmitted: me.GetGroupsOmitted()},
		ids:           map[string]uint64{},
		topics:        map[string]topic{},
		subscriptions: map[string]subscription{},
		quotas:        map[string]auth.Quota{},
		orphans:       map[string]bool{},
		extenders:     map[string][]string{},
	}
	// Kafka ACLs do not apply to the native API.
	s.permissions = slices.DeleteFunc(s.permissions, func(r auth.Rule) bool { return r.Permission.IsKafka() })
	if !s.isAuthenticated {
		s.permissions = auth.Rules{{Permission: auth.Admin}}
	}
	if err := s.readResources(ctx, cl); err != nil {
		return nil, err
	}
	if !s.may(auth.Admin, "") {
		return s, nil
	}
	return s, s.readPolicy(ctx, cl)
}

func (s *state) readResources(ctx context.Context, cl *client.Client) error {
	allSubscriptions, err := cl.ListSubscriptions(ctx, "")
	if err != nil {
		return fmt.Errorf("list subscriptions: %w", err)
	}
	allTopics, err := cl.ListTopics(ctx)
	if err != nil {
		return fmt.Errorf("list topics: %w", err)
	}
	for _, t := range allTopics {
		s.topics[t.GetName()] = topicFromAPI(t)
		s.ids[t.GetName()] = t.GetTopicId()
		if len(t.GetLabels()) > 0 {
			s.labeledTopics++
		}
	}
	for _, in := range allSubscriptions {
		sub := subscriptionFromAPI(in)
		if in.GetDeletedTopic() != "" {
			s.orphans[sub.ref] = true
			delete(s.topics, in.GetDeletedTopic())
			continue
		}
		s.subscriptions[sub.ref] = sub
		s.ids[sub.ref] = in.GetSubscriptionId()
		if sub.minRetention > 0 {
			s.extenders[sub.topic()] = append(s.extenders[sub.topic()], sub.ref)
		}
	}
	return nil
}

func (s *state) readPolicy(ctx context.Context, cl *client.Client) error {
	listed, err := cl.ListRulesWithSources(ctx)
	if err != nil {
		return fmt.Errorf("list rules: %w", err)
	}
	s.rules = rulesFromAPI(listed.GetRules())
	for _, record := range listed.GetSources() {
		r := ruleFromAPI(record.GetRule())
		s.ruleOrigins[r] = append(s.ruleOrigins[r], record.GetSource())
	}
	allQuotas, err := cl.ListQuotas(ctx)
	if err != nil {
		return fmt.Errorf("list quotas: %w", err)
	}
	for _, q := range allQuotas {
		s.quotas[q.GetPrincipal()] = quotaFromAPI(q)
	}
	return nil
}

// describeForeign names, for each creator, the selected subscriptions that another protocol has created.
func (s *state) describeForeign(isSelected func(ref string) bool) (lists []string) {
	byCreator := map[string][]string{}
	for _, ref := range sortedKeys(s.subscriptions) {
		if creator := s.subscriptions[ref].creator; creator != "" && isSelected(ref) {
			byCreator[creator] = append(byCreator[creator], ref)
		}
	}
	const mostNames = 5
	for _, creator := range sortedKeys(byCreator) {
		refs := byCreator[creator]
		names := strings.Join(refs[:min(len(refs), mostNames)], ", ")
		if len(refs) > mostNames {
			names += fmt.Sprintf(" and %d more", len(refs)-mostNames)
		}
		lists = append(lists, fmt.Sprintf("subscriptions that %s have created (%s)", creator, names))
	}
	return lists
}
