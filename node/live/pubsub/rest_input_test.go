package pubsub

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

func TestRESTAcceptsWhatGoogleAccepts(t *testing.T) {
	t.Parallel()
	cluster, _ := startCluster(t, 1)
	c := newRESTClient(t, cluster.Addresses()[0])
	c.createOrders()
	const patch, publish = "PATCH subscriptions/billing", "POST topics/orders:publish"
	for _, row := range []struct {
		route, body string
		status      int
		pattern     string
	}{
		{"GET topics/orders?$alt=json;enum-encoding%3Dint", "", 200, ordersTopic},
		{"GET topics/orders?alt=json&prettyPrint=false", "", 200, ordersTopic},
		{"GET topics?$alt=json;enum-encoding=int&pageSize=-1", "", 400, "page_size"},
		{publish, `{'messages': [{data: 'aGk=', attributes: {a: 'it\'s "b", //c', 'd': "true"},},], /* e */}`, 200, "Ids"},
		{"POST subscriptions/billing:pull", `{"returnImmediately": "false", "maxMessages": "1"}`, 200,
			`"a":"it's \\"b\\", //c","d":"true"`},
		{publish, `{"messages": {"data": "aGk="}}`, 200, `"messageIds":\["\d+"\]`},
		{"PUT subscriptions/new", "{\"topic\": \"" + ordersTopic + "\",\n// a comment\n\"enableMessageOrdering\": \"true\"}",
			200, `"enableMessageOrdering":true`},
		{patch, `{"subscription":{"ack_deadline_seconds":20},"updateMask":"ack_deadline_seconds,retry_policy"}`,
			200, `Seconds":20`},
		{patch, `{"subscription":{"ackDeadlineSeconds":30},"updateMask":{"paths":["ack_deadline_seconds"]}}`,
			200, `Seconds":30`},
		{patch + "?update_mask=ack_deadline_seconds", `{"subscription":{"ackDeadlineSeconds":40}}`, 200, `Seconds":40`},
		{patch + "?updateMask=retryPolicy",
			`{"subscription":{"retryPolicy":{"minimumBackoff":{"seconds":"1","nanos":5e8},"maximumBackoff":{seconds:7}}}}`,
			200, `"minimumBackoff":"1.500s","maximumBackoff":"7s"`},
		{"POST subscriptions/billing:seek", `{"time":{"seconds":1}}`, 200, `^\{\}$`},

		{"PUT topics/bad", "{\n// a comment\n'lables': {}}", 400, `lables.* line 3, character 1; did you mean`},
		{"POST subscriptions/billing:pull", `{"returnImmediately": "maybe"}`, 400, "maybe"},
		{publish, `{messages: [{data: 'aGk='}], messages: []}`, 400, "duplicate"},
		{publish, `{messages: [{data: 'aGk='}]`, 400, "end of JSON"},
		{"POST subscriptions/billing:pull", `{maxMessages:1 2}`, 400, "JSON"},
		{publish, `{messages: [,]}`, 400, "JSON"},
		{publish, `{messages: [{data: '` + strings.Repeat("A", 1<<17) + `'}]}`, 400, "invalid JSON"},
		{patch + "?updateMask=retryPolicy", `{"subscription":{"retryPolicy":{"maximumBackoff":{"minutes":7}}}}`,
			400, "duration"},
	} {
		status, text := c.do(row.route, row.body)
		if status != row.status || !regexp.MustCompile(row.pattern).MatchString(text) {
			t.Errorf("%s %.80s: got %d %.200s; want %d %s", row.route, row.body, status, text, row.status, row.pattern)
		}
	}
}

// FuzzStandardJSON checks that the rewrite does not change what a standard body means.
func FuzzStandardJSON(f *testing.F) {
	f.Add(`{"subscription":{"filter":"é\/\u00e9'//","ackDeadlineSeconds":-1E1,"labels":{"a_b":"true"}},"updateMask":"aB"}`)
	f.Add(`{subscription:{retryPolicy:{minimumBackoff:{nanos:1},},detached:'true'}}`)
	f.Fuzz(func(t *testing.T, body string) {
		var want, got pubsubpb.UpdateSubscriptionRequest
		standard := standardJSON([]byte(body), got.ProtoReflect().Descriptor())
		if json.Valid([]byte(body)) && protojson.Unmarshal([]byte(body), &want) == nil &&
			(protojson.Unmarshal(standard, &got) != nil || !proto.Equal(&got, &want)) {
			t.Errorf("%s became %s", body, standard)
		}
	})
}
