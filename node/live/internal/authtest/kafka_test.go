package authtest

import (
	"crypto/tls"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

const describe = "publish consume manage monitor"

// kafkaRules is methodRules for the Kafka listener. It needs a row for every advertised API.
var kafkaRules = map[kmsg.Key]struct {
	allowed string
	request kmsg.Request
	result  kafka.Code
}{
	kmsg.ApiVersions: {open, &kmsg.ApiVersionsRequest{Version: 3}, 0},
	kmsg.SASLHandshake: {open, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "GSSAPI"},
		kafka.UnsupportedSASLMechanism},
	kmsg.SASLAuthenticate: {open, &kmsg.SASLAuthenticateRequest{}, kafka.IllegalSASLState},
	kmsg.Produce:          {"publish", kafkatest.Produce("t", 0, kafkatest.Plain("x")), 0},
	kmsg.InitProducerID:   {"publish", &kmsg.InitProducerIDRequest{}, 0},
	kmsg.Fetch:            {"consume", kafkatest.Fetch("t", 0), 0},
	kmsg.ListOffsets:      {describe, kafkatest.ListOffsets("t", -1), 0},
	kmsg.Metadata:         {describe, kafkatest.Metadata("t"), 0},
	kmsg.FindCoordinator:  {anyPrincipal, &kmsg.FindCoordinatorRequest{CoordinatorKey: "t"}, 0},

	kmsg.DescribeCluster: {anyPrincipal, &kmsg.DescribeClusterRequest{}, 0},
	kmsg.DescribeTopicPartitions: {describe, &kmsg.DescribeTopicPartitionsRequest{
		Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}}, 0},
	kmsg.OffsetForLeaderEpoch:       {describe, kafkatest.EpochEnd("t", 0), 0},
	kmsg.DescribeLogDirs:            {"monitor", &kmsg.DescribeLogDirsRequest{Version: 3}, 0},
	kmsg.ListPartitionReassignments: {"monitor", &kmsg.ListPartitionReassignmentsRequest{}, 0},
	kmsg.DescribeACLs:               {"", kafkatest.AllACLs(), 0},
	kmsg.CreateACLs:                 {"", kafkatest.CreateACL("nobody", kmsg.ACLOperationRead, "t"), 0},
	kmsg.DeleteACLs:                 {"", kafkatest.DeleteACLs("nobody"), 0},

	kmsg.JoinGroup:    {"consume", kafkatest.Join("t"), kafka.MemberIDRequired},
	kmsg.SyncGroup:    {"consume", &kmsg.SyncGroupRequest{Group: "t"}, kafka.UnknownMemberID},
	kmsg.Heartbeat:    {"consume", &kmsg.HeartbeatRequest{Group: "t"}, kafka.UnknownMemberID},
	kmsg.LeaveGroup:   {"consume", &kmsg.LeaveGroupRequest{Group: "t"}, kafka.UnknownMemberID},
	kmsg.OffsetCommit: {"consume manage", kafkatest.Commit("t", "t", 9, 0), kafka.UnknownTopicOrPartition},
	kmsg.OffsetFetch:  {"consume manage monitor", &kmsg.OffsetFetchRequest{Version: 5, Group: "t"}, 0},
	kmsg.OffsetDelete: {"consume manage", &kmsg.OffsetDeleteRequest{Group: "t",
		Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t"}}}, kafka.GroupIDNotFound},
	kmsg.DescribeGroups: {"consume manage monitor", &kmsg.DescribeGroupsRequest{Groups: []string{"t"}}, 0},
	kmsg.ListGroups:     {anyPrincipal, &kmsg.ListGroupsRequest{}, 0},
	kmsg.DeleteGroups:   {"manage", &kmsg.DeleteGroupsRequest{Groups: []string{"t"}}, kafka.GroupIDNotFound},

	kmsg.ConsumerGroupHeartbeat: {"consume",
		&kmsg.ConsumerGroupHeartbeatRequest{Group: "t", MemberID: "m", MemberEpoch: 1}, kafka.UnknownMemberID},
	kmsg.ConsumerGroupDescribe: {"consume manage monitor", &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"t"}},
		kafka.GroupIDNotFound},

	kmsg.ShareGroupHeartbeat: {"consume",
		&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "t", MemberID: "m", MemberEpoch: 1}, kafka.UnknownMemberID},
	kmsg.ShareGroupDescribe: {"consume manage monitor",
		&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{"t"}}, kafka.GroupIDNotFound},
	kmsg.ShareFetch: {"consume", kafkatest.ShareFetch("t", "m", [16]byte{1}, 0), kafka.UnknownTopicID},
	kmsg.ShareAcknowledge: {"consume", kafkatest.ShareAcknowledge("t", "other", 1, [16]byte{1}, 0, 0, 1),
		kafka.ShareSessionNotFound},
	kmsg.DescribeShareGroupOffsets: {"consume manage monitor", &kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "t"}}}, 0},
	kmsg.AlterShareGroupOffsets:  {"consume", &kmsg.AlterShareGroupOffsetsRequest{GroupID: "t"}, 0},
	kmsg.DeleteShareGroupOffsets: {"manage", &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "t"}, kafka.GroupIDNotFound},
	kmsg.ListConfigResources:     {anyPrincipal, &kmsg.ListConfigResourcesRequest{Version: 1}, 0},

	kmsg.CreateTopics: {"manage", &kmsg.CreateTopicsRequest{Version: 4, ValidateOnly: true,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t2", NumPartitions: 1, ReplicationFactor: 1}}}, 0},
	kmsg.DeleteTopics: {"manage", &kmsg.DeleteTopicsRequest{TopicNames: []string{"tx"}}, kafka.UnknownTopicOrPartition},
	kmsg.CreatePartitions: {"manage", &kmsg.CreatePartitionsRequest{ValidateOnly: true,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}}, kafka.PolicyViolation}, // by its backlog
	kmsg.DeleteRecords: {"manage", &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{}}}}}, 0},
	kmsg.DescribeConfigs: {describe, &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: 2, ResourceName: "t"}}}, 0},
	kmsg.AlterConfigs: {"manage", &kmsg.AlterConfigsRequest{
		Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: 2, ResourceName: "t"}}}, 0},
	kmsg.IncrementalAlterConfigs: {"manage", &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: 2, ResourceName: "t"}}}, 0},
}

// kafkaDenials are the codes TOPIC_, GROUP_ and CLUSTER_AUTHORIZATION_FAILED.
var kafkaDenials = []kafka.Code{29, 30, 31}

type kafkaCluster struct {
	*cluster
	address string
}

func startKafka(t *testing.T, adjust ...func(*live.Config)) (c kafkaCluster) {
	c.cluster = start(t, 1, append(adjust, func(cfg *live.Config) {
		cfg.Kafka = live.KafkaConfig{Listener: must(net.Listen("tcp", "127.0.0.1:0")), AutoCreateTopics: true}
		c.address = cfg.Kafka.Listener.Addr().String()
	})...)
	return c
}

func (u caller) token() string { return strings.TrimPrefix(u.header.Get("Authorization"), "Bearer ") }

// dial connects with the caller's certificate, if any.
func (c kafkaCluster) dial(u caller) *kafkatest.Conn {
	conn := must(tls.Dial("tcp", c.address, u.tls))
	c.t.Cleanup(func() { _ = conn.Close() })
	return &kafkatest.Conn{Conn: conn}
}

func (c kafkaCluster) login(u caller) *kafkatest.Conn {
	conn := c.dial(u)
	if resp := must(conn.Login("PLAIN", u.token())); resp.ErrorCode != 0 {
		c.t.Fatal(*resp.ErrorMessage)
	}
	return conn
}

// errorCodes returns the nonzero error codes at any depth of a response.
func errorCodes(v reflect.Value) (codes []kafka.Code) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, errorCodes(v.Index(i))...)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.Name == "ErrorCode" && value.Int() != 0 {
				codes = append(codes, kafka.Code(value.Int()))
			}
			codes = append(codes, errorCodes(value)...)
		}
	}
	return codes
}

func firstCode(resp kmsg.Response) kafka.Code { return append(errorCodes(reflect.ValueOf(resp)), 0)[0] }

func TestEveryKafkaAPIAndCredential(t *testing.T) {
	c := startKafka(t)
	credentials := c.credentials()
	advertised := must(c.dial(credentials["none"].caller).Call(&kmsg.ApiVersionsRequest{})).(*kmsg.ApiVersionsResponse)
	for i, api := range advertised.ApiKeys {
		key := kmsg.Key(api.ApiKey)
		rule, ok := kafkaRules[key]
		if !ok {
			t.Fatalf("%s has no row in kafkaRules", key.Name())
		}
		for who, u := range credentials {
			conn, want := c.dial(u.caller), u.refusal(rule.allowed)
			if who == "other names" && key == kmsg.InitProducerID {
				want = success // any publish rule suffices
			}
			if u.token() != "" && rule.allowed != open {
				got := kafka.Code(must(conn.Login([]string{"PLAIN", "OAUTHBEARER"}[i%2], u.token())).ErrorCode)
				if (got == kafka.SASLAuthenticationFailed) != (u.permission == "") {
					t.Errorf("login with credential %q: got code %d", who, got)
				}
			}
			resp, err := conn.Call(rule.request)
			switch {
			case (err != nil) != (want == connect.CodeUnauthenticated):
				t.Errorf("%s with credential %q: got %v, want %v", key.Name(), who, err, want)
			case want == success && firstCode(resp) != rule.result,
				want == connect.CodePermissionDenied && !slices.Contains(kafkaDenials, firstCode(resp)):
				t.Errorf("%s with credential %q: got code %d, want %v", key.Name(), who, firstCode(resp), want)
			}
			_ = conn.Close()
		}
	}
	if strings.Contains(c.log.String(), adminToken) {
		t.Error("the log has a token")
	}
}

func TestKafkaNeedsTLS(t *testing.T) {
	conn := &kafkatest.Conn{Conn: must(net.Dial("tcp", startKafka(t).address))}
	defer func() { _ = conn.Close() }()
	if _, err := conn.Login("PLAIN", adminToken); err == nil {
		t.Error("a plaintext client got a response")
	}
}

func TestASubscriptionRevealsNoHiddenTopic(t *testing.T) {
	c := startKafka(t)
	c.topics("secret")
	alice := c.login(c.user("alice", "consume t", "consume group:g"))
	got := firstCode(must(alice.Call(kafkatest.ConsumerJoin("g", "m", "secret"))))
	if got != kafka.TopicAuthorizationFailed {
		t.Errorf("a subscription by name got code %d", got)
	}
	join := kafkatest.ConsumerJoin("g", "m")
	join.SubscribedTopicRegex = new("t|secret")
	awaitTopics := func(want int) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
			assigned := must(alice.Call(join)).(*kmsg.ConsumerGroupHeartbeatResponse).Assignment
			if assigned != nil && len(assigned.Topics) == want {
				return
			}
		}
		t.Fatalf("the member never had %d topics", want)
	}
	awaitTopics(1)
	c.grant("alice", "consume secret")
	awaitTopics(2)
	bob := c.login(c.user("bob", "consume t", "consume group:g"))
	described := must(bob.Call(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}))
	member := described.(*kmsg.ConsumerGroupDescribeResponse).Groups[0].Members[0]
	if len(member.Assignment.TopicPartitions) != 1 || len(member.TargetAssignment.TopicPartitions) != 1 {
		t.Errorf("bob sees %+v", member)
	}
}

func TestKafkaPrincipalsAreIsolated(t *testing.T) {
	c := startKafka(t)
	c.topics("secret")
	alice, bob := c.login(c.user("alice", "publish t", "consume t", "publish new")), c.user("bob", "publish t")
	expect := func(conn *kafkatest.Conn, req kmsg.Request, want ...kafka.Code) kmsg.Response {
		t.Helper()
		resp := must(conn.Call(req))
		if got := errorCodes(reflect.ValueOf(resp)); !slices.Equal(got, want) {
			t.Errorf("%T: got codes %v, want %v", req, got, want)
		}
		return resp
	}
	const denied = kafka.TopicAuthorizationFailed
	if topics := expect(alice, kafkatest.Metadata()).(*kmsg.MetadataResponse).Topics; len(topics) != 1 {
		t.Errorf("alice sees %d topics", len(topics))
	}
	expect(alice, kafkatest.Metadata("secret", "missing", "new"), denied, denied, denied)

	c.grant("alice", "consume group:g")
	expect(alice, kafkatest.Commit("g", "secret", 0, 1), denied)
	expect(alice, kafkatest.Commit("other", "t", 0, 1), kafka.GroupAuthorizationFailed)
	expect(c.login(c.user("carol", "consume *")), kafkatest.Commit("g", "secret", 0, 1))
	offsets := &kmsg.OffsetFetchRequest{Version: 5, Group: "g"}
	if topics := expect(alice, offsets).(*kmsg.OffsetFetchResponse).Topics; len(topics) != 0 {
		t.Errorf("alice sees the offsets %+v", topics)
	}
	offsets.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "secret", Partitions: []int32{0}}}
	expect(alice, offsets, denied)

	commit := kafkatest.Commit("g", "secret", 0, 7)
	commit.Topics = append(commit.Topics, kafkatest.Commit("g", "t", 0, 7).Topics...)
	expect(alice, commit, denied)
	offsets.Topics = append(offsets.Topics, kmsg.OffsetFetchRequestTopic{Topic: "t", Partitions: []int32{0}})
	if topics := expect(alice, offsets, denied).(*kmsg.OffsetFetchResponse).Topics; topics[0].Partitions[0].Offset != -1 ||
		topics[1].Partitions[0].Offset != 7 {
		t.Errorf("with one topic denied, alice sees the offsets %+v", topics)
	}

	id := expect(alice, &kmsg.InitProducerIDRequest{}).(*kmsg.InitProducerIDResponse).ProducerID
	produce := kafkatest.Produce("t", 0, kafkatest.Batch(kmsg.RecordBatch{ProducerID: id}, nil, kmsg.Record{}))
	expect(c.login(bob), produce, denied)
	expect(alice, produce)

	fetch := kafkatest.Fetch("secret", 0)
	fetch.Topics = append(fetch.Topics, kafkatest.Fetch("t", 0).Topics...)
	if topics := expect(alice, fetch,
		denied).(*kmsg.FetchResponse).Topics; len(topics[1].Partitions[0].RecordBatches) == 0 {
		t.Error("a denied topic kept alice from reading her own")
	}
	if must(alice.Login("PLAIN", bob.token())).ErrorCode == 0 {
		t.Error("a connection changed its principal")
	}
}

func TestKafkaFetchSessionsAreGuarded(t *testing.T) {
	c := startKafka(t)
	c.topics("u")
	alice, bob := c.login(c.user("alice", "consume t", "consume u")), c.login(c.user("bob", "consume *"))
	full := kafkatest.Fetch("t", 0)
	full.Topics = append(full.Topics, kafkatest.Fetch("u", 0).Topics...)
	next := &kmsg.FetchRequest{Version: full.Version, SessionEpoch: 1, MinBytes: 1, MaxWaitMillis: 60_000,
		SessionID: must(alice.Call(full)).(*kmsg.FetchResponse).SessionID}
	if code := firstCode(must(bob.Call(next))); code != kafka.FetchSessionIDNotFound {
		t.Errorf("another principal got the code %d", code)
	}

	correlation, resp := must(alice.Send(next)), &kmsg.FetchResponse{Version: next.Version}
	check(t, c.admin.RevokePermission(t.Context(), rule("alice", "consume u")), success)
	check(t, alice.Receive(correlation, resp), success)
	if len(resp.Topics) != 1 || resp.Topics[0].Topic != "u" || firstCode(resp) != kafka.TopicAuthorizationFailed {
		t.Errorf("after the revocation, the session got %+v", resp)
	}
}

// IDs are easy to guess, so a request by ID must need the same permissions and reveal no name.
func TestKafkaTopicIDsAreGuarded(t *testing.T) {
	c := startKafka(t)
	c.topics("secret")
	metadata := kafkatest.Metadata("secret")
	metadata.Version = 13
	id := must(c.login(c.user("carol", "consume *")).Call(metadata)).(*kmsg.MetadataResponse).Topics[0].TopicID
	alice := c.login(c.user("alice", "publish t", "consume t", "manage t", "consume group:g"))
	for name, req := range kafkatest.ByID(id, "g") {
		want := kafka.TopicAuthorizationFailed
		if name == "Metadata" || name == "DeleteTopics" {
			want = kafka.UnknownTopicID
		}
		resp := must(alice.Call(req))
		if firstCode(resp) != want || strings.Contains(string(resp.AppendTo(nil)), "secret") {
			t.Errorf("%s: got %q with code %d, want code %d and no name", name, resp.AppendTo(nil), firstCode(resp), want)
		}
	}
}

func TestKafkaSessionEndsWithItsToken(t *testing.T) {
	c := startKafka(t)
	c.grant("oidc:ann", "consume t")
	conn := c.dial(c.caller(0, "", ""))
	for range 2 { // clients authenticate again before the session expires
		if resp := must(conn.Login("OAUTHBEARER", c.issuer.sign(nil))); resp.SessionLifetimeMillis <= 0 {
			t.Errorf("got %+v, want a session lifetime", resp)
		}
		must(conn.Call(kafkatest.Fetch("t", 0)))
	}
	idle := c.login(c.user("alice", "consume t"))
	c.revoke("alice")
	if err := idle.Receive(0, nil); strings.Contains(err.Error(), "timeout") {
		t.Error("the connection outlived its token")
	}
}

func TestKafkaOAuthBearerMessages(t *testing.T) {
	c := startKafka(t)
	pairs := "\x01auth=Bearer " + c.issuer.sign(nil) + "\x01"
	for message, accepted := range map[string]bool{
		"n,a=oidc:ann," + pairs + "\x01": true, "n,a=ann," + pairs + "trace=1\x01\x01": true, "y,," + pairs + "\x01": true,
		"n,a=admin," + pairs + "\x01": false, "p=tls-unique,," + pairs + "\x01": false, pairs + "\x01": false,
		"n,," + pairs: false, "n,," + pairs + pairs[1:] + "\x01": false, "n,a=," + pairs + "\x01": false,
	} {
		conn := c.dial(c.caller(0, "", ""))
		must(conn.Call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "OAUTHBEARER"}))
		code := firstCode(must(conn.Call(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(message)})))
		want := kafka.SASLAuthenticationFailed
		if accepted {
			want = kafka.None
		}
		if code != want {
			t.Errorf("%.30q: got code %d", message, code)
		}
	}
}

func TestKafkaQuotas(t *testing.T) {
	c := startKafka(t)
	alice := c.user("alice", "publish t", "consume t")
	check(t, c.admin.SetQuota(t.Context(), &tapedeckv1.Quota{Principal: "alice", PublishBytesPerSecond: 1,
		ConsumeBytesPerSecond: 1, Connections: 1}), success)
	conn := c.login(alice)
	produce := kafkatest.Produce("t", 0, kafkatest.Plain(strings.Repeat("x", 4000)))
	produce.TimeoutMillis = 1
	for i, req := range []kmsg.Request{produce, kafkatest.Fetch("t", 0)} {
		want := []kafka.Code{kafka.RequestTimedOut, 0}[i]
		must(conn.Call(req))
		resp := must(conn.Call(req))
		if delay, _ := resp.(kmsg.ThrottleResponse).Throttle(); delay == 0 || firstCode(resp) != want {
			t.Errorf("%T over the quota: got code %d and a delay of %d ms", req, firstCode(resp), delay)
		}
	}
	// At the quota, a new connection is refused or replaces an idle one.
	_, refused := c.dial(alice).Login("PLAIN", alice.token())
	if _, closed := conn.Call(kafkatest.Metadata()); refused == nil && closed == nil {
		t.Error("alice has two connections")
	}
}
