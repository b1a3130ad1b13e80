package auth

import (
	"fmt"
	"testing"
)

func policyWith(t testing.TB, rules ...Rule) (p Policy) {
	for _, r := range rules {
		if err := r.Validate(); err != nil {
			t.Fatalf("%s: %v", r, err)
		}
		p, _ = p.Apply(&Change{Op: GrantPermission, Rule: r}, 1)
	}
	return p
}

// summary lists what rules allow on the topic t, its subscription, the group t and the cluster.
func summary(rs Rules) string {
	var allowed []string
	add := func(isAllowed bool, name string) {
		if isAllowed {
			allowed = append(allowed, name)
		}
	}
	for p := Publish; p <= Admin; p++ {
		add(p < Monitor && rs.Allow(p, "t"), p.String())
		add(p < Monitor && rs.Allow(p, "t/s"), p.String()+"-subscription")
		add(p < Monitor && rs.AllowGroup(p, "t"), p.String()+"-group")
		add(p >= Monitor && rs.Allow(p, ""), p.String())
	}
	add(rs.ShowTopic("t"), "show")
	add(rs.ShowGroup("t"), "show-group")
	add(rs.AllowCluster(KafkaAlter), "acls")
	return fmt.Sprint(allowed)
}

func TestAnACLPermitsOnlyItsOperation(t *testing.T) {
	commit := KafkaNeeds{Topic: KafkaRead, Group: KafkaRead}
	describe := KafkaNeeds{Topic: KafkaDescribe, Group: KafkaDescribe}
	for _, c := range []struct {
		rule  Rule
		needs KafkaNeeds
		want  string
	}{
		{Rule{"p", KafkaAll, "*"}, KafkaNeeds{}, "[]"},
		{Rule{Everyone, KafkaAll, KafkaCluster}, KafkaNeeds{}, "[]"},
		{Rule{"p", KafkaAll, "*"}, commit, "[consume show]"},
		{Rule{Everyone, KafkaRead, "t*"}, commit, "[consume show]"},
		{Rule{"p", KafkaRead, "group:*"}, commit, "[consume-group show-group]"},
		{Rule{"p", KafkaWrite, "t"}, commit, "[]"},
		{Rule{"p", KafkaWrite, "t"}, describe, "[show]"},
		{Rule{"p", KafkaDelete, "group:t"}, describe, "[show-group]"},
		{Rule{"p", KafkaCreate, "t"}, describe, "[]"},
		{Rule{"p", KafkaAlter, "t"}, KafkaNeeds{Topic: KafkaAlterConfigs}, "[]"},
		{Rule{"p", KafkaAlterConfigs, "t"}, KafkaNeeds{Topic: KafkaDescribeConfigs}, "[show]"},
		{Rule{"p", KafkaCreate, KafkaCluster}, KafkaNeeds{Cluster: KafkaCreate}, "[manage show]"},
		{Rule{"p", KafkaAll, KafkaCluster}, KafkaNeeds{Cluster: KafkaAlter}, "[acls]"},
		{Rule{"p", KafkaAll, KafkaCluster}, KafkaNeeds{Cluster: KafkaDescribe}, "[monitor show show-group]"},
		{Rule{"p", KafkaAll, "c*"}, KafkaNeeds{Topic: KafkaAlter, Cluster: KafkaAlter}, "[]"},
		{Rule{"p", KafkaAll, "transactional-id:*"}, commit, "[]"},
	} {
		if got := summary(policyWith(t, c.rule).RulesOf(Caller{Principal: "p", Kafka: c.needs})); got != c.want {
			t.Errorf("%s in a request that needs %v: got %s, want %s", c.rule, c.needs, got, c.want)
		}
	}
}

func TestInvalidACLs(t *testing.T) {
	for _, resource := range []string{"", "t/s", "**", "a*b", "group:", "cluster:other", "cluster:*", "user:a"} {
		if r := (Rule{"p", KafkaRead, resource}); r.Validate() == nil {
			t.Errorf("%q is accepted", r)
		}
	}
}
