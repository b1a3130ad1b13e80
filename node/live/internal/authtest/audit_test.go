package authtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

// audited returns the audit records that the nodes write while do runs.
func (c *cluster) audited(do func()) (records string) {
	before := len(c.log.String())
	do()
	for line := range strings.Lines(c.log.String()[before:]) {
		if strings.Contains(line, "msg=audit") {
			records += line
		}
	}
	return records
}

func TestEveryKafkaDenialIsAudited(t *testing.T) {
	c := startKafka(t)
	for key, rule := range kafkaRules {
		if rule.allowed == open || rule.allowed == anyPrincipal {
			continue
		}
		principal := fmt.Sprint("p", key.Int16()) // each has its own rate limit
		conn := c.login(c.user(principal, "consume other"))
		records := c.audited(func() {
			if code := firstCode(must(conn.Call(rule.request))); !slices.Contains(kafkaDenials, code) {
				t.Errorf("%s: got code %d", key.Name(), code)
			}
		})
		if !strings.Contains(records, "event=denied principal="+principal+" ") {
			t.Errorf("%s: got the records %q", key.Name(), records)
		}
	}
}

func TestEveryKafkaChangeIsAudited(t *testing.T) {
	c := startKafka(t)
	conn := c.login(c.user("ann", "manage *", "consume *", "publish *", "manage group:*", "consume group:*",
		"kafka_alter cluster:kafka-cluster"))
	reset := kafkatest.Commit("g", "t", 0, 42)
	reset.Topics[0].Partitions[0].Metadata = new("private")
	changes := []struct {
		request kmsg.Request
		want    string
	}{
		{&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{
			{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}}, `action=CreateTopic detail="Name=new `},
		{kafkatest.Metadata("auto"), `action=CreateTopic detail="Name=auto `},
		{&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "new", Count: 2}}},
			`action=UpdateTopic detail="Name=new Partitions=2"`},
		{&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: 2, ResourceName: "t",
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "segment.ms", Value: new("1")}},
		}}}, `Options.KafkaConfig=[{segment.ms 1}]`},
		{&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: 2, ResourceName: "new",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "cleanup.policy", Value: new("compact")}},
		}}}, "Options.Cleanup.Policy=compact"},
		{kafkaRules[kmsg.DeleteRecords].request, `action=DeleteRecords detail="Topic=t"`},
		{&kmsg.DeleteTopicsRequest{TopicNames: []string{"new"}}, `action=DeleteTopic detail="Name=new"`},
		{reset, `action=CommitOffsets detail="Group=g Generation=-1 Offsets=[t/0@42]"`},
		{kafkatest.Commit("g", "missing", 0, 3), `Offsets=[missing/0@3]" error="failed_precondition SOME_OFFSETS_REFUSED"`},
		{&kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}}, "Offsets=[t/0@0] Delete=true"},
		{&kmsg.LeaveGroupRequest{Group: "g", MemberID: "m"}, `action=LeaveGroup detail="Group=g Member=m`},
		{&kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: -1},
			`action=ConsumerHeartbeat detail="Group=g Member=m Generation=-1`},
		{&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, `action=DeleteGroup detail="Group=g"`},
		{kafkatest.ShareJoin("joined", "m", "t"), `action=BindShareGroup detail="Group=joined Topic=t `},
		{kafkatest.ShareFetch("shared", "m", c.topicID("t"), 0), `action=BindShareGroup detail="Group=shared Topic=t `},
		{kafkatest.ConfigureGroup("shared", "share.delivery.count.limit", "3"), "Values=[{share.delivery.count.limit 3}]"},
		{resetShareGroup("shared", "t"), `action=Seek detail="Subscription=t/shared `},
		{&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "shared",
			Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}}, `detail="Group=shared Topic=t"`},
		{kafkaRules[kmsg.CreateACLs].request, `action=GrantPermission detail="nobody kafka-read t"`},
		{kafkaRules[kmsg.DeleteACLs].request, `action=RevokePermission detail="nobody kafka-read t"`},
	}
	changing := map[int16]bool{}
	for _, change := range changes {
		changing[change.request.Key()] = true
		records := c.audited(func() { must(conn.Call(change.request)) })
		if !strings.Contains(records, "event=change principal=ann ") || !strings.Contains(records, change.want) {
			t.Errorf("%T: got the records %q, want %q", change.request, records, change.want)
		}
	}
	if strings.Contains(c.log.String(), "private") {
		t.Error("the log has an offset's metadata")
	}

	// A new API must be listed above or here.
	unaudited := []kmsg.Key{kmsg.Produce, kmsg.InitProducerID, kmsg.Fetch, kmsg.ListOffsets, kmsg.FindCoordinator,
		kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.OffsetFetch, kmsg.DescribeGroups, kmsg.ListGroups,
		kmsg.DescribeConfigs, kmsg.DescribeCluster, kmsg.DescribeTopicPartitions, kmsg.OffsetForLeaderEpoch,
		kmsg.DescribeLogDirs, kmsg.ListPartitionReassignments, kmsg.DescribeACLs, kmsg.ConsumerGroupDescribe,
		kmsg.ShareGroupDescribe, kmsg.ShareAcknowledge, kmsg.DescribeShareGroupOffsets, kmsg.ListConfigResources}
	c.grant("ann", "admin")
	for key, rule := range kafkaRules {
		if changing[key.Int16()] || rule.allowed == open {
			continue
		}
		records := c.audited(func() { must(conn.Call(rule.request)) })
		if !slices.Contains(unaudited, key) || records != "" {
			t.Errorf("%s is not listed, or got the records %q", key.Name(), records)
		}
	}
	ownCommit := kafkatest.Commit("g", "t", 0, 43)
	ownCommit.MemberID, ownCommit.Generation = "m", 1
	if records := c.audited(func() { must(conn.Call(ownCommit)) }); records != "" {
		t.Errorf("a member's commit got the records %q", records)
	}
}

func TestEveryFailedKafkaLoginIsAudited(t *testing.T) {
	c := startKafka(t)
	ann, bob := c.user("ann", "consume t"), c.user("bob", "consume t")
	handshake := &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}
	for want, attempt := range map[string]func(*kafkatest.Conn){
		"requires a bearer token": func(conn *kafkatest.Conn) { _, _ = conn.Call(kafkatest.Metadata("t")) },
		"token is":                func(conn *kafkatest.Conn) { must(conn.Login("PLAIN", "wrong")) },
		"mechanism is not supported": func(conn *kafkatest.Conn) {
			must(conn.Call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-256"}))
		},
		"SaslHandshake must come first": func(conn *kafkatest.Conn) { must(conn.Call(&kmsg.SASLAuthenticateRequest{})) },
		"the PLAIN message is invalid": func(conn *kafkatest.Conn) {
			must(conn.Call(handshake))
			must(conn.Call(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("private")}))
		},
		"cannot change its principal": func(conn *kafkatest.Conn) {
			must(conn.Login("PLAIN", ann.token()))
			must(conn.Login("PLAIN", bob.token()))
		},
	} {
		records := c.audited(func() { attempt(c.dial(c.caller(0, "", ""))) })
		if !strings.Contains(records, "event=unauthenticated") || !strings.Contains(records, want) {
			t.Errorf("got the records %q, want %q", records, want)
		}
	}
	if strings.Contains(c.log.String(), "private") {
		t.Error("the log has a SASL message")
	}
}

func TestARefusedPushURLIsAudited(t *testing.T) {
	for _, allow := range [][]string{nil, {"allowed.example"}} {
		t.Run(fmt.Sprint(allow), func(t *testing.T) {
			c := start(t, 1, func(cfg *live.Config) { cfg.Push.Allow = allow })
			ann := c.client(client.Config{Token: c.token("ann", "manage t/hook", "consume t/hook")})
			create := &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "hook", Mode: tapedeckv1.Mode_MODE_SHARED,
				Push: &tapedeckv1.PushConfig{Url: new("http://private:private@127.0.0.1:1/private")}}
			records := c.audited(func() {
				check(t, errorOf(ann.CreateSubscription(t.Context(), create)), connect.CodeFailedPrecondition)
			})
			for _, want := range []string{"event=change principal=ann ", "action=CreateSubscription",
				"Push.URL=http://127.0.0.1:1", "error=failed_precondition"} {
				if !strings.Contains(records, want) || strings.Contains(records, "private") {
					t.Errorf("got the records %q, want %q and no credentials", records, want)
				}
			}
		})
	}
}

// Clients of 0.7.0 send this request before they set push or compaction, to recognize a node of an older release.
func TestTheClientsVersionProbeIsNotADenial(t *testing.T) {
	c := start(t, 1)
	ann := c.user("ann", "manage t")
	records := c.audited(func() { ann.expect(t, connect.CodeInvalidArgument, "GetGroup", "{}") })
	if records != "" {
		t.Errorf("got the records %q", records)
	}
}
