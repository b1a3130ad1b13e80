package authtest

import (
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func TestADeclaredSubscriptionNeedsThePermissionsOfItsGroup(t *testing.T) {
	c := startKafka(t)
	const create, declare = `{"topic":"t","name":"g","mode":"MODE_SHARED"%s}`, `,"declaredShareGroup":"g"`
	owner := c.user("owner", "manage t/g", "consume group:g")
	owner.expect(t, connect.CodePermissionDenied, "CreateSubscription", create, declare)
	owner.expect(t, success, "CreateSubscription", create, "")
	owner.expect(t, connect.CodePermissionDenied, "UpdateSubscription", `{"subscription":"t/g"%s}`, declare)

	// That the group uses the subscription gives no access to it.
	fetch := func() kmsg.Request { return kafkatest.ShareFetch("g", "m", c.topicID("t"), 0) }
	lock := kafkatest.ConfigureGroup("g", "share.record.lock.duration.ms", "1000")
	byRule := c.login(c.user("rule", "consume t/g", "consume group:g"))
	withACLs := c.user("acls", "kafka_read t", "kafka_all group:*")
	conn := c.login(withACLs)
	expectKafka(t, byRule, fetch(), kafka.None)
	expectKafka(t, conn, fetch(), kafka.TopicAuthorizationFailed)
	expectKafka(t, conn, lock, kafka.TopicAuthorizationFailed)

	c.grant("owner", "manage group:g")
	owner.expect(t, success, "UpdateSubscription", `{"subscription":"t/g"%s}`, declare)
	expectKafka(t, byRule, fetch(), kafka.None)
	expectKafka(t, conn, fetch(), kafka.None)
	expectKafka(t, conn, lock, kafka.None)
	expectKafka(t, conn, resetShareGroup("g", "t"), kafka.None)
	withACLs.expect(t, connect.CodePermissionDenied, "Pull", `{"subscription":"t/g"}`)
	expectKafka(t, c.login(c.user("group", "kafka_all group:g")), fetch(), kafka.TopicAuthorizationFailed)
	expectKafka(t, c.login(c.user("topic", "kafka_read t")), fetch(), kafka.GroupAuthorizationFailed)

	owner.expect(t, success, "UpdateSubscription", `{"subscription":"t/g","declaredShareGroup":""}`)
	expectKafka(t, conn, fetch(), kafka.TopicAuthorizationFailed)
}

func TestARefusalRevealsNoOtherNames(t *testing.T) {
	c := startKafka(t)
	c.topics("secret-topic")
	admin := c.caller(0, adminToken, "")
	admin.expect(t, success, "CreateSubscription", `{"topic":"secret-topic","name":"g"}`)
	conn := c.login(c.user("worker", "consume group:g", "consume t", "consume secret-topic"))
	expectKafka(t, conn, kafkatest.ShareJoin("g", "m", "secret-topic"), kafka.InvalidRequest)
	expectKafka(t, conn, kafkatest.ShareJoin("g", "m", "t", "secret-denied"), kafka.TopicAuthorizationFailed)
	expectKafka(t, conn, kafkatest.ShareJoin("g", "other", "t"), kafka.None)
	expectKafka(t, conn, kafkatest.ShareJoin("s", "m", "t"), kafka.GroupAuthorizationFailed)

	const hidden = "that you may not see"
	viewer := c.user("viewer", "consume group:g", "consume t/s")
	for _, r := range []struct{ method, request, secret string }{
		{"GetGroup", `{"group":"g"}`, "secret-topic"},
		{"GetGroup", `{"group":"g"}`, "secret-denied"},
		{"GetSubscription", `{"subscription":"t/s"}`, "group:s"},
	} {
		if text := admin.expect(t, success, r.method, "%s", r.request); !strings.Contains(text, r.secret) {
			t.Errorf("an admin does not see %s in %s", r.secret, text)
		}
		text := viewer.expect(t, success, r.method, "%s", r.request)
		if strings.Contains(text, r.secret) || !strings.Contains(text, hidden) {
			t.Errorf("%s: %s", r.method, text)
		}
	}
	text := viewer.expect(t, connect.CodePermissionDenied, "GetGroup", `{"group":"s"}`)
	if strings.Contains(text, "worker") {
		t.Errorf("a denial shows a refusal: %s", text)
	}
	viewer.expect(t, connect.CodePermissionDenied, "GetCluster", `{"identityOnly":true,"refusals":true}`)
	if !strings.Contains(c.log.String(), `refused a consumer" node=n1 reason="subscription secret-topic/g is ordered`) {
		t.Errorf("the log is:\n%s", c.log.String())
	}
}

func TestTheLogExplainsARefusedTransactionalProducer(t *testing.T) {
	c := startKafka(t)
	conn := c.login(c.user("producer", "publish t"))
	for range 3 {
		expectKafka(t, conn, &kmsg.FindCoordinatorRequest{Version: 1, CoordinatorType: 1, CoordinatorKey: "id"},
			kafka.TransactionalIDAuthorizationFailed)
	}
	if log := c.log.String(); strings.Count(log, "Transactional Id authorization failed") != 1 {
		t.Errorf("the log is:\n%s", log)
	}
}
