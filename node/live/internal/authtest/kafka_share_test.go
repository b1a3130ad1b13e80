package authtest

import (
	"testing"

	"connectrpc.com/connect/v2"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func (c kafkaCluster) topicID(name string) [16]byte {
	req := kafkatest.Metadata(name)
	req.Version = 12
	return must(c.login(c.caller(0, adminToken, "")).Call(req)).(*kmsg.MetadataResponse).Topics[0].TopicID
}

func resetShareGroup(group, topic string) *kmsg.AlterShareGroupOffsetsRequest {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)}}}
}

func TestAGroupsNameGivesNoAccessToASubscription(t *testing.T) {
	c := startKafka(t)
	admin := c.caller(0, adminToken, "")
	admin.expect(t, success, "CreateSubscription", `{"topic":"t","name":"theirs","mode":"MODE_SHARED"}`)
	fetch := func(group string) kmsg.Request { return kafkatest.ShareFetch(group, "m", c.topicID("t"), 0) }

	// An ACL on the topic covers only the group's own subscription, and only on this listener.
	withACLs := c.user("acls", "kafka_read t", "kafka_all group:*")
	conn := c.login(withACLs)
	expectKafka(t, conn, fetch("own"), kafka.None)
	expectKafka(t, conn, resetShareGroup("own", "t"), kafka.None)
	expectKafka(t, conn, fetch("theirs"), kafka.TopicAuthorizationFailed)
	withACLs.expect(t, connect.CodePermissionDenied, "Pull", `{"subscription":"t/own"}`)

	// A rule for one subscription neither creates it nor reaches another.
	worker := c.user("worker", "consume t/theirs", "consume t/filtered", "consume group:*", "manage group:*")
	conn = c.login(worker)
	expectKafka(t, conn, fetch("filtered"), kafka.TopicAuthorizationFailed)
	expectKafka(t, conn, fetch("own"), kafka.TopicAuthorizationFailed)
	expectKafka(t, conn, fetch("theirs"), kafka.None)
	expectKafka(t, conn, resetShareGroup("theirs", "t"), kafka.TopicAuthorizationFailed)
	expectKafka(t, conn, kafkatest.ConfigureGroup("theirs", "share.record.lock.duration.ms", "1000"),
		kafka.TopicAuthorizationFailed)
	expectKafka(t, conn, &kmsg.DeleteGroupsRequest{Groups: []string{"theirs"}}, kafka.None)
	admin.expect(t, success, "GetSubscription", `{"subscription":"t/theirs"}`)
}

func TestAGroupsDeadLettersGoOnlyWhereItsManagerCouldCopyThem(t *testing.T) {
	c := startKafka(t)
	c.topics("mine")
	manager := c.login(c.user("manager", "manage group:*", "publish mine"))
	consumer := c.login(c.user("consumer", "consume group:*", "consume t", "publish mine"))
	deadLetters := func(group, topic string) kmsg.Request {
		return kafkatest.ConfigureGroup(group, "errors.deadletterqueue.topic.name", topic)
	}
	fetch := func(group string) kmsg.Request { return kafkatest.ShareFetch(group, "m", c.topicID("t"), 0) }

	expectKafka(t, manager, deadLetters("later", "t"), kafka.TopicAuthorizationFailed)
	expectKafka(t, consumer, fetch("running"), kafka.None)
	expectKafka(t, manager, deadLetters("running", "mine"), kafka.TopicAuthorizationFailed)
	expectKafka(t, manager, deadLetters("later", "mine"), kafka.None)
	expectKafka(t, consumer, fetch("later"), kafka.InvalidRequest)

	c.grant("manager", "consume t")
	expectKafka(t, manager, deadLetters("running", "mine"), kafka.None)
	expectKafka(t, consumer, fetch("later"), kafka.None)

	// The attempt limit decides which messages are copied.
	limit := func(group string) kmsg.Request {
		return kafkatest.ConfigureGroup(group, "share.delivery.count.limit", "2")
	}
	expectKafka(t, manager, deadLetters("unused", "mine"), kafka.None)
	expectKafka(t, c.login(c.user("a", "manage group:*", "publish mine")), limit("running"),
		kafka.TopicAuthorizationFailed)
	withoutPublish := c.login(c.user("b", "manage group:*", "consume t"))
	expectKafka(t, withoutPublish, limit("running"), kafka.TopicAuthorizationFailed)
	expectKafka(t, withoutPublish, limit("unused"), kafka.TopicAuthorizationFailed)
	expectKafka(t, withoutPublish, limit("plain"), kafka.None)
	expectKafka(t, manager, limit("running"), kafka.None)
}

func TestAShareSessionBelongsToItsPrincipal(t *testing.T) {
	c := startKafka(t)
	ann := c.login(c.user("ann", "consume group:g", "consume t"))
	bob := c.login(c.user("bob", "consume group:g", "consume t"))
	expectKafka(t, ann, kafkatest.ShareFetch("g", "m", c.topicID("t"), 0), kafka.None)
	closing := &kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: -1}
	expectKafka(t, bob, closing, kafka.ShareSessionNotFound)
	expectKafka(t, ann, closing, kafka.None)
}
