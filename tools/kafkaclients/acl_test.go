//go:build integration

package kafkaclients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/internal/testkit/realkafka"
)

// aclBroker is Kafka or Tapedeck, and a record of what its clients have observed.
type aclBroker struct {
	c         *cluster
	address   string
	dial      func(ctx context.Context, network, address string) (net.Conn, error)
	passwords map[string]string
	transport string // for Java clients
	observed  []string
}

func (b *aclBroker) observe(format string, args ...any) {
	b.observed = append(b.observed, fmt.Sprintf(format, args...))
}

func (b *aclBroker) client(user string, options ...kgo.Opt) *kgo.Client {
	cl := must(kgo.NewClient(append(options, kgo.SeedBrokers(b.address), kgo.Dialer(b.dial), kgo.DisableClientMetrics(),
		kgo.SASL(plain.Auth{User: user, Pass: b.passwords[user]}.AsMechanism()))...))
	b.c.t.Cleanup(cl.Close)
	return cl
}

// aclCase is a user with its own topic and group, which have its name, and with the ACLs of one sort.
type aclCase struct {
	user string
	acls *kadm.ACLBuilder
}

func aclCases() (cases []aclCase) {
	add := func(name string, op kadm.ACLOperation, resources func(b *kadm.ACLBuilder, user string)) {
		user := strings.ToLower(strings.ReplaceAll(name+op.String(), "_", "")) + "0" // no name is a prefix of another
		acls := kadm.NewACLs().Allow("User:" + user).AllowHosts("*").Operations(op).
			ResourcePatternType(kadm.ACLPatternLiteral)
		resources(acls, user)
		cases = append(cases, aclCase{user, acls})
	}
	for op := kadm.OpAll; op <= kadm.OpIdempotentWrite; op++ {
		add("topic", op, func(b *kadm.ACLBuilder, user string) { b.Topics(user) })
		add("group", op, func(b *kadm.ACLBuilder, user string) { b.Groups(user) })
		add("cluster", op, func(b *kadm.ACLBuilder, _ string) { b.Clusters() })
		add("prefixes", op, func(b *kadm.ACLBuilder, user string) {
			b.Topics(user).Groups(user).ResourcePatternType(kadm.ACLPatternPrefixed)
		})
	}
	add("anytopic", kadm.OpAll, func(b *kadm.ACLBuilder, _ string) { b.Topics("*") })
	add("anygroup", kadm.OpAll, func(b *kadm.ACLBuilder, _ string) { b.Groups("*") })
	add("transaction", kadm.OpAll, func(b *kadm.ACLBuilder, _ string) { b.TransactionalIDs("*") })
	return cases
}

// guardedRequests returns requests about the topic and the group with a name. The last one deletes the topic.
func guardedRequests(name string) []kmsg.Request {
	create := func(topic string) kmsg.Request {
		return &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 60_000, ValidateOnly: true,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}}
	}
	fetch := kafkatest.Fetch(name, 0)
	fetch.ReplicaID = -1
	const topic = kmsg.ConfigResourceTypeTopic
	return []kmsg.Request{
		kafkatest.Metadata(name), kafkatest.ListOffsets(name, -1), kafkatest.EpochEnd(name, 0),
		&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 1,
			Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: name}}},
		&kmsg.InitProducerIDRequest{Version: 1}, kafkatest.Produce(name, 0, kafkatest.Plain("x")), fetch,

		kafkatest.Commit(name, name, 0, 0),
		&kmsg.OffsetFetchRequest{Version: 5, Group: name,
			Topics: []kmsg.OffsetFetchRequestTopic{{Topic: name, Partitions: []int32{0}}}},
		&kmsg.OffsetDeleteRequest{Group: name,
			Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: name,
				Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}}},
		&kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{name}}, kafkatest.Join(name),
		&kmsg.SyncGroupRequest{Version: 3, Group: name}, &kmsg.HeartbeatRequest{Version: 3, Group: name},
		&kmsg.LeaveGroupRequest{Version: 2, Group: name}, &kmsg.DeleteGroupsRequest{Groups: []string{name}},
		kafkatest.ConsumerJoin(name, "member", name), &kmsg.ConsumerGroupDescribeRequest{Groups: []string{name}},

		&kmsg.DescribeLogDirsRequest{Version: 3}, &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 60_000},
		kafkatest.AllACLs(), kafkatest.CreateACL("nobody", kmsg.ACLOperationRead, name), kafkatest.DeleteACLs("nobody"),

		create(name), create(name + ".new"),
		&kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 2}}},
		&kmsg.DescribeConfigsRequest{Version: 1,
			Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: topic, ResourceName: name}}},
		&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: topic, ResourceName: name}}},
		&kmsg.IncrementalAlterConfigsRequest{
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: topic, ResourceName: name}}},
		&kmsg.DeleteRecordsRequest{TimeoutMillis: 60_000,
			Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: name,
				Partitions: make([]kmsg.DeleteRecordsRequestTopicPartition, 1)}}},
		&kmsg.DeleteTopicsRequest{Version: 3, TimeoutMillis: 60_000, TopicNames: []string{name}},
	}
}

// denialIn returns the first authorization error at any depth of a response, or 0.
func denialIn(v reflect.Value) (code int16) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := 0; i < v.Len() && code == 0; i++ {
			code = denialIn(v.Index(i))
		}
	case reflect.Struct:
		if own := v.FieldByName("ErrorCode"); own.IsValid() && isDenial(kerr.ErrorForCode(int16(own.Int()))) {
			return int16(own.Int())
		}
		for i := 0; i < v.NumField() && code == 0; i++ {
			code = denialIn(v.Field(i))
		}
	default:
	}
	return code
}

func isDenial(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed)
}

// awaitACLs returns the ACLs of a user once they exist, or do not. Kafka's brokers apply changes in the background.
func (b *aclBroker) awaitACLs(admin *kadm.Client, user string, exist bool) (acls []string) {
	filter := kadm.NewACLs().AnyResource().Allow("User:" + user).AllowHosts().Operations(kadm.OpAny).
		ResourcePatternType(kadm.ACLPatternAny)
	for ctx := b.c.context(); ; harness.Sleep(ctx, 20*time.Millisecond) {
		acls = nil
		for _, result := range must(admin.DescribeACLs(ctx, filter)) {
			check(b.c.t, result.Err)
			for _, acl := range result.Described {
				acls = append(acls, fmt.Sprintf("%+v", acl))
			}
		}
		if (len(acls) > 0) == exist {
			return slices.Sorted(slices.Values(acls))
		}
	}
}

// tryOperations uses franz-go's admin client for the ACLs, and then sends each request as each user.
func (b *aclBroker) tryOperations(cases []aclCase) {
	t, admin := b.c.t, kadm.NewClient(b.client("root"))
	for _, c := range cases {
		must(admin.CreateTopic(b.c.context(), 1, 1, nil, c.user))
		offsets := kadm.Offsets{}
		offsets.AddOffset(c.user, 0, 0, -1)
		for ctx := b.c.context(); admin.CommitAllOffsets(ctx, c.user, offsets) != nil; { // this creates the group
			check(t, ctx.Err())
		}
		for _, result := range must(admin.CreateACLs(b.c.context(), c.acls)) {
			check(t, result.Err)
		}
	}
	// Kafka applies changes in order, so all the others have arrived with this one.
	last := kadm.NewACLs().Allow("User:last").AllowHosts("*").Operations(kadm.OpRead).Topics("last").
		ResourcePatternType(kadm.ACLPatternLiteral)
	must(admin.CreateACLs(b.c.context(), last))
	b.awaitACLs(admin, "last", true)

	for _, c := range cases {
		b.observe("%s has %s", c.user, b.awaitACLs(admin, c.user, true))
		conn := &kafkatest.Conn{Conn: must(b.dial(b.c.context(), "tcp", b.address))}
		must(conn.Call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}))
		must(conn.Call(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + c.user + "\x00" + b.passwords[c.user])}))
		metadata := kafkatest.Metadata(c.user)
		metadata.IncludeTopicAuthorizedOperations = true
		if topic := must(conn.Call(metadata)).(*kmsg.MetadataResponse).Topics[0]; topic.ErrorCode == 0 {
			b.observe("%s is told of the operations %b", c.user, topic.AuthorizedOperations)
		}
		for i, req := range guardedRequests(c.user) {
			b.observe("%s: request %d, %T: denial %d", c.user, i, req, denialIn(reflect.ValueOf(must(conn.Call(req)))))
		}
		check(t, conn.Close())
		deleted := 0
		for _, result := range must(admin.DeleteACLs(b.c.context(), c.acls)) {
			check(t, result.Err)
			deleted += len(result.Deleted)
		}
		b.observe("%s lost %d ACLs", c.user, deleted)
		b.awaitACLs(admin, c.user, false)
	}
}

// tryScript uses kafka-acls.sh for the ACLs of a producer and a consumer.
func (b *aclBroker) tryScript(sh *shell) {
	t, admin := b.c.t, kadm.NewClient(b.client("root"))
	config := filepath.Join(t.TempDir(), "admin.properties")
	check(t, os.WriteFile(config, fmt.Appendf(nil, "%s\nsasl.mechanism=PLAIN\nsasl.jaas.config="+
		"org.apache.kafka.common.security.plain.PlainLoginModule required username=\"root\" password=%q;\n",
		b.transport, b.passwords["root"]), 0o600))
	script := func(args string) {
		output := sh.run("kafka-acls.sh --bootstrap-server " + b.address + " --command-config " + config + " " + args)
		lines := strings.Split(strings.ReplaceAll(output, " \t", "\t"), "\n")
		slices.Sort(lines)
		b.observe("kafka-acls.sh %s: %q", args, lines)
	}
	try := func(wantsAccess bool) {
		for _, user := range []string{"shop", "billing"} {
			b.awaitACLs(admin, user, wantsAccess)
			producer := b.client(user, kgo.UnknownTopicRetries(0))
			produced := producer.ProduceSync(b.c.context(), &kgo.Record{Topic: "orders"}).FirstErr()
			consumer := b.client(user, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
			consumed := consumer.PollFetches(b.c.context()).Err()
			if consumed == nil {
				consumed = consumer.CommitUncommittedOffsets(b.c.context())
			}
			consumer.Close()
			for action, err := range map[string]error{"shop": produced, "billing": consumed} {
				if isAllowed := wantsAccess && action == user; isAllowed != (err == nil) || (err != nil && !isDenial(err)) {
					t.Errorf("%s: %s did the work of %s, with ACLs: %t, and got %v", b.address, user, action, wantsAccess, err)
				}
			}
		}
	}
	const producer = "--allow-principal User:shop --producer --topic ord --resource-pattern-type prefixed"
	const consumer = "--allow-principal User:billing --consumer --topic orders --group billing"
	must(admin.CreateTopic(b.c.context(), 1, 1, nil, "orders"))
	script("--add " + producer)
	script("--add " + consumer)
	try(true)
	script("--list --principal User:billing")
	script("--remove --force " + producer)
	script("--remove --force " + consumer)
	try(false)
}

func TestIntegrationACLsAsInKafka(t *testing.T) {
	c, cases := start(t, true), aclCases()
	users := []string{"root", "shop", "billing"}
	for _, acl := range cases {
		users = append(users, acl.user)
	}
	kafka := &aclBroker{c: c, address: realkafka.StartWithACLs(t, users...), dial: new(net.Dialer).DialContext,
		passwords: map[string]string{}, transport: "security.protocol=SASL_PLAINTEXT"}
	tapedeck := &aclBroker{c: c, address: c.brokers[0], dial: c.Security.Dial, passwords: map[string]string{},
		transport: "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=" + c.Security.CAFile()}
	for _, user := range users {
		kafka.passwords[user] = user
		tapedeck.passwords[user] = strings.TrimSpace(must(c.CLI().Run(c.context(), "token create "+user, "")))
	}
	// It has no native rule.
	check(t, c.CLI().RunAll(c.context(), "acl grant root kafka-alter,kafka-create cluster:kafka-cluster",
		"acl grant root kafka-read,kafka-alter-configs *", "acl grant root kafka-read group:*"))

	sh := startShell(c)
	for _, b := range []*aclBroker{kafka, tapedeck} {
		b.tryOperations(cases)
		b.tryTerraform()
		b.tryScript(sh)
	}
	for _, line := range kafka.observed {
		if !slices.Contains(tapedeck.observed, line) {
			t.Error("only in Kafka:", line)
		}
	}
	for _, line := range tapedeck.observed {
		if !slices.Contains(kafka.observed, line) {
			t.Error("only in Tapedeck:", line)
		}
	}
	t.Logf("compared %d observations of %d users", len(kafka.observed), len(cases))
}
