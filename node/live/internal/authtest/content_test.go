package authtest

import (
	"encoding/base64"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// The rules of a principal that can do everything with topic t, its subscriptions and the group g.
const (
	consumeTopic = "consume t"
	manageTopic  = "manage t"
	publishDead  = "publish dead"
	consumeGroup = "consume group:g"
	manageGroup  = "manage group:g"
	administer   = "admin" // which none of the principals has
)

// recentCall is a request that cluster version 6 or 7 has added.
type recentCall struct {
	name     string // of its type in package call, if it has one of its own
	needs    []string
	rpc      string
	body     string
	viaKafka kmsg.Request
}

func recentCalls(topic [16]byte) []recentCall {
	const target = `{"subscription":"t/d"`
	const one = target + `,"partition":0,"offset":0`
	const all = target + `,"partition":0,"range":{"firstOffset":0,"lastOffset":1}`
	manage := []string{manageTopic}
	copies := []string{manageTopic, consumeTopic, publishDead}
	reads := []string{consumeGroup, consumeTopic}
	groupCopies := []string{manageGroup, consumeTopic, publishDead}
	return []recentCall{
		{name: "PauseSubscription", rpc: "PauseSubscription", body: target + "}", needs: manage},
		{rpc: "GetSubscription", body: target + "}"}, // for its diagnosis
		{rpc: "ResumeSubscription", body: target + "}", needs: manage},
		{name: "SkipMessage", rpc: "SkipMessage", body: one + "}", needs: copies},
		{rpc: "SkipMessage", body: all + "}", needs: copies},
		{rpc: "SkipMessage", body: strings.Replace(one, "t/d", "t/s", 1) + `,"discard":true}`, needs: manage},
		{rpc: "SkipMessage", body: strings.Replace(all, "t/d", "t/s", 1) + `,"discard":true}`, needs: manage},
		{rpc: "UpdateSubscription", body: target + `,"circuitBreaker":true}`, needs: copies},
		{rpc: "UpdateSubscription", body: target + `,"stuckAfter":"60s"}`, needs: manage},
		{name: "ConfirmAccess", rpc: "ConfirmAccess", body: "{}", needs: []string{administer}},

		{name: "ConfigureGroup", needs: groupCopies,
			viaKafka: kafkatest.ConfigureGroup("g", "errors.deadletterqueue.topic.name", "dead")},
		{viaKafka: kafkatest.ConfigureGroup("g", "share.delivery.count.limit", "2"), needs: groupCopies},
		{name: "BindShareGroup", viaKafka: kafkatest.ShareFetch("g", "m", topic, 0), needs: reads},
		{viaKafka: resetShareGroup("g", "t"), needs: reads},
		{viaKafka: &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{"g"}}},
		{viaKafka: &kmsg.DescribeShareGroupOffsetsRequest{
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}}},
		{name: "UnbindShareGroup", needs: []string{manageGroup}, viaKafka: &kmsg.DeleteShareGroupOffsetsRequest{
			GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "dead"}}}},
		{name: "ConsumerHeartbeat", needs: []string{consumeGroup},
			viaKafka: &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "c", MemberEpoch: 1}},
		{viaKafka: &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}},
		{viaKafka: kafkatest.CreateACL("nobody", kmsg.ACLOperationRead, "t"), needs: []string{administer}},
		{viaKafka: kafkatest.DeleteACLs("nobody"), needs: []string{administer}},
	}
}

// send returns the whole response as text.
func (r recentCall) send(u caller, conn *kafkatest.Conn) (response string, isDenied bool) {
	if r.viaKafka == nil {
		text, err := u.call(r.rpc, r.body)
		return text, codeOf(err) == denied
	}
	resp := must(conn.Call(r.viaKafka))
	isDenial := func(code kafka.Code) bool { return slices.Contains(kafkaDenials, code) }
	return string(resp.AppendTo(nil)), slices.ContainsFunc(errorCodes(reflect.ValueOf(resp)), isDenial)
}

func TestEveryRecentCallIsCrossed(t *testing.T) {
	// Only Pub/Sub clients make these, for messages that they hold. Package authz tests their permission.
	crossed := []string{"ChangeLeases", "ExtendUnread"}
	for _, r := range recentCalls([16]byte{}) {
		crossed = append(crossed, r.name)
	}
	for _, c := range call.All() {
		p := call.PropertiesOf(c)
		_, isOfClients := c.(call.Client)
		if request, ok := c.(call.Request); ok && p.IsCommand() {
			isOfClients = call.PropertiesOf(&call.Admin{Request: request}).Access().Rule != call.NodesOnly
		}
		name := reflect.TypeOf(c).Elem().Name()
		if isOfClients && p.Feature().Since >= compat.V6 && !slices.Contains(crossed, name) {
			t.Errorf("add %s to recentCalls", name)
		}
	}
}

func TestNoRecentCallShowsAMessageWithoutPermission(t *testing.T) {
	const content = "card-4111-12" // a multiple of three bytes, so that base64 keeps it recognizable
	encoded := base64.StdEncoding.EncodeToString([]byte(content))
	showsContent := func(text string) bool { return strings.Contains(text, content) || strings.Contains(text, encoded) }
	c := startKafka(t)
	c.topics("dead")
	topicID := c.topicID("t")
	admin := c.caller(0, adminToken, "")
	admin.expect(t, success, "CreateSubscription",
		`{"topic":"t","name":"d","maxDeliveryAttempts":9,"deadLetterTopic":"dead"}`)
	expectKafka(t, c.login(admin), kafkatest.ConfigureGroup("g", "errors.deadletterqueue.topic.name", "dead",
		"share.auto.offset.reset", "earliest"), kafka.None)
	expectKafka(t, c.login(admin), resetShareGroup("g", "t"), kafka.None)
	message := fmt.Sprintf(`{"key":%q,"payload":%[1]q,"attributes":{"card":%q}}`, encoded, content)
	admin.expect(t, success, "Publish", `{"topic":"t","messages":[%s,%[1]s]}`, message)
	pulled := decode(t, admin.expect(t, success, "Pull", `{"subscription":"t/d","member":"m"}`))
	admin.expect(t, success, "Nack", `{"subscription":"t/d","member":"m","generation":%d,"offsets":[{"offsets":[0]}],`+
		`"error":%q}`, pulled.Generation, content)

	// The first two principals may not copy messages, so the dead-letter topic stays empty until the others begin.
	all := []string{consumeTopic, publishDead, manageTopic, consumeGroup, manageGroup}
	for i, lacking := range all {
		rules := slices.Concat(all[:i], all[i+1:], []string{"monitor", "publish t", "consume dead", "manage dead"})
		u := c.user(fmt.Sprint("p", i), rules...)
		conn := c.login(u)
		for _, r := range recentCalls(topicID) {
			response, isDenied := r.send(u, conn)
			wantDenial := slices.Contains(r.needs, lacking) || slices.Contains(r.needs, administer)
			if isDenied != wantDenial {
				t.Errorf("without %s, %s %s %T is denied: %t; %q", lacking, r.rpc, r.body, r.viaKafka, isDenied, response)
			}
			if lacking == consumeTopic && showsContent(response) {
				t.Errorf("without %s, %s %T shows the message: %q", lacking, r.rpc, r.viaKafka, response)
			}
		}
		mayCopy := lacking != consumeTopic && lacking != publishDead
		if !mayCopy && showsContent(u.expect(t, success, "Fetch", `{"topic":"dead","wait":"0.2s"}`)) {
			t.Errorf("without %s, a call has copied the message to the dead-letter topic", lacking)
		}
	}
	if !showsContent(admin.expect(t, success, "Fetch", `{"topic":"dead","wait":"50s"}`)) {
		t.Error("the permitted skips have left no dead letter")
	}
}
