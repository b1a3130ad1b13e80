package authtest

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func expectKafka(t *testing.T, conn *kafkatest.Conn, req kmsg.Request, want kafka.Code) kmsg.Response {
	t.Helper()
	resp := must(conn.Call(req))
	if got := firstCode(resp); got != want {
		t.Errorf("%T: got code %d, want %d", req, got, want)
	}
	return resp
}

func TestACLsAllowEveryKafkaAPI(t *testing.T) {
	c := startKafka(t)
	ann := c.user("ann", "kafka_all *", "kafka_all group:*", "kafka_all cluster:kafka-cluster")
	conn := c.login(ann)
	for _, key := range slices.Sorted(maps.Keys(kafkaRules)) { // later rows expect the record of Produce
		rule := kafkaRules[key]
		if rule.allowed == open {
			continue
		}
		if code := firstCode(must(conn.Call(rule.request))); code != rule.result {
			t.Errorf("%s: got code %d; does aclNeeds have its row?", key.Name(), code)
		}
	}
	ann.expect(t, connect.CodePermissionDenied, "Fetch", `{"topic":"t"}`)
	ann.expect(t, connect.CodePermissionDenied, "GetTopic", `{"topic":"t"}`)
	ann.expect(t, connect.CodePermissionDenied, "ListRules", "{}")
}

func TestKafkaACLsAreRules(t *testing.T) {
	c := startKafka(t)
	admin, ann := c.login(c.user("terraform", "kafka_alter cluster:kafka-cluster")), c.user("ann", "consume t")
	conn := c.login(ann)
	produce := kafkatest.Produce("t", 0, kafkatest.Plain("x"))
	expectKafka(t, conn, produce, kafka.TopicAuthorizationFailed)
	expectKafka(t, admin, kafkatest.CreateACL("ann", kmsg.ACLOperationWrite, "t"), kafka.None)
	expectKafka(t, conn, produce, kafka.None)

	// Creating a topic through Metadata needs its own operation.
	expectKafka(t, admin, kafkatest.CreateACL("*", kmsg.ACLOperationDescribe, "new"), kafka.None)
	expectKafka(t, conn, kafkatest.Metadata("new"), kafka.TopicAuthorizationFailed)
	expectKafka(t, admin, kafkatest.CreateACL("ann", kmsg.ACLOperationCreate, "new"), kafka.None)
	must(conn.Call(kafkatest.Metadata("new")))
	c.caller(0, adminToken, "").expect(t, success, "GetTopic", `{"topic":"new"}`)
	if rules := must(c.client(client.Config{Token: ann.token()}).WhoAmI(t.Context())).GetRules(); len(rules) != 4 {
		t.Errorf("whoami has the rules %v", rules)
	}

	resp := expectKafka(t, admin, kafkatest.DeleteACLs("ann"), kafka.PolicyViolation).(*kmsg.DeleteACLsResponse)
	if code := kafka.Code(resp.Results[0].ErrorCode); code != kafka.PolicyViolation {
		t.Errorf("the filter has code %d, although native rules remain", code)
	}
	for _, acl := range resp.Results[0].MatchingACLs {
		isStored := acl.Operation == kmsg.ACLOperationWrite || acl.Operation == kmsg.ACLOperationCreate
		if isStored != (acl.ErrorCode == 0) || (!isStored && !strings.Contains(*acl.ErrorMessage, "ann consume t")) {
			t.Errorf("deleting everything gave %+v", acl)
		}
	}
	expectKafka(t, conn, produce, kafka.TopicAuthorizationFailed)
	expectKafka(t, conn, kafkatest.Fetch("t", 0), kafka.None)
}

func TestManageDoesNotIncludeACLs(t *testing.T) {
	c := startKafka(t)
	c.grant("ann", "kafka_read t")
	// No right on topics or groups is one on the cluster, even if its pattern matches the cluster's name.
	conn := c.login(c.user("team", "manage *", "kafka_all *", "kafka_all c*", "kafka_all kafka-cluster",
		"kafka_all group:*"))
	for _, req := range []kmsg.Request{
		kafkatest.CreateACL("team", kmsg.ACLOperationRead, "t"), kafkatest.DeleteACLs("ann"), kafkatest.AllACLs(),
	} {
		expectKafka(t, conn, req, kafka.ClusterAuthorizationFailed)
	}
}

func TestClusterActionAllowsOnlyLeaderEpochs(t *testing.T) {
	c := startKafka(t)
	conn := c.login(c.user("broker", "kafka_cluster_action cluster:kafka-cluster"))
	expectKafka(t, conn, kafkatest.EpochEnd("t", 0), kafka.None)
	expectKafka(t, conn, kafkatest.ListOffsets("t", -1), kafka.TopicAuthorizationFailed)
	expectKafka(t, conn, kafkatest.Fetch("t", 0), kafka.TopicAuthorizationFailed)
}

// The coordinator matches a regular expression outside the member's requests, and so without its Caller.
func TestRegularExpressionsSeeTopicsThroughACLsAndGroups(t *testing.T) {
	c := startKafka(t, withGroups)
	c.topics("own", "everyone", "team", "configs", "secret")
	c.grant("oidc:ann", "kafka_read group:g", "kafka_read own", "kafka_describe_configs configs")
	c.grant("*", "kafka_describe everyone")
	c.grant("oidc-group:team", "consume team")
	conn := c.login(c.caller(0, c.issuer.sign(claims{"groups": []string{"staff", "team"}}), ""))
	join := kafkatest.ConsumerJoin("g", "m")
	join.SubscribedTopicRegex = new(".*")
	awaitTopics := func(what string, want int) {
		eventually(t, what, func() bool {
			assigned := must(conn.Call(join)).(*kmsg.ConsumerGroupHeartbeatResponse).Assignment
			return assigned != nil && len(assigned.Topics) == want
		})
	}
	awaitTopics("the member has own, everyone and team", 3)
	must(conn.Login("OAUTHBEARER", c.issuer.sign(nil)))
	awaitTopics("the member has lost its group's topic", 2)
}

func TestCreatingATopicDoesNotShowItsConfiguration(t *testing.T) {
	c := startKafka(t)
	conn := c.login(c.user("ann", "kafka_create a*", "kafka_describe_configs a.described", "manage managed"))
	for topic, isShown := range map[string]bool{"a.hidden": false, "a.described": true, "managed": true} {
		req := &kmsg.CreateTopicsRequest{Version: 7,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}}
		out := expectKafka(t, conn, req, kafka.None).(*kmsg.CreateTopicsResponse).Topics[0]
		shown := out.ConfigErrorCode == 0 && len(out.Configs) > 0 && out.NumPartitions == 1
		withheld := kafka.Code(out.ConfigErrorCode) == kafka.TopicAuthorizationFailed && len(out.Configs) == 0 &&
			out.NumPartitions == -1 && out.ReplicationFactor == -1
		if shown != isShown || withheld == isShown {
			t.Errorf("%s: got %+v", topic, out)
		}
	}
}
