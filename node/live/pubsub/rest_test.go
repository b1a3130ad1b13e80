package pubsub

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"connectrpc.com/connect/v2"
)

type restClient struct {
	t      *testing.T
	client *http.Client
	url    string
	header []string // names and values
}

func newRESTClient(t *testing.T, address string) restClient {
	client := &http.Client{Transport: &http.Transport{}}
	t.Cleanup(client.CloseIdleConnections)
	return restClient{t, client, "http://" + address, []string{"Content-Type", "application/json"}}
}

func (c restClient) with(name, value string) restClient {
	c.header = append(slices.Clip(c.header), name, value)
	return c
}

// do sends "METHOD PATH". A relative path is in the project shop.
func (c restClient) do(route, body string) (status int, text string) {
	c.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	if path[0] != '/' {
		path = "/v1/projects/shop/" + path
	}
	request, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	for pair := range slices.Chunk(c.header, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := c.client.Do(request)
	if err != nil {
		c.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return response.StatusCode, string(data)
}

// want requires a status and a response that matches pattern, and returns the pattern's groups.
func (c restClient) want(route, body string, status int, pattern string) []string {
	c.t.Helper()
	got, text := c.do(route, body)
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if got != status || match == nil {
		c.t.Fatalf("%s: got %d %.500s; want %d %s", route, got, text, status, pattern)
	}
	return match[1:]
}

const (
	ordersTopic      = "projects/shop/topics/orders"
	billing          = "projects/shop/subscriptions/billing"
	subscriptionJSON = `{"topic":"` + ordersTopic + `"}`
	publishJSON      = `{"messages":[{"data":"aGk="}]}`
)

func (c restClient) createOrders() {
	c.t.Helper()
	c.want("PUT topics/orders", "", 200, ordersTopic)
	c.want("PUT subscriptions/billing", subscriptionJSON, 200, billing)
}

func TestEveryUnaryMethodHasARoute(t *testing.T) {
	for _, d := range methodsOf(pubsubpb.File_google_pubsub_v1_pubsub_proto, pubsubpb.File_google_pubsub_v1_schema_proto) {
		var routes restRoutes
		if routes.add(connect.Spec{}, d); len(routes) != 1 && !d.IsStreamingClient() {
			t.Errorf("%s has %d routes", d.Name(), len(routes))
		}
	}
}

func TestREST(t *testing.T) {
	t.Parallel()
	cluster, _ := startCluster(t, 1)
	c := newRESTClient(t, cluster.Addresses()[0])
	c.want("GET topics", "", 200, `^\{\}$`)
	c.createOrders()
	id := c.want("POST topics/orders:publish?%24alt=json%3Benum-encoding%3Dint", publishJSON,
		200, `"messageIds":\["(\d+)"`)[0]
	ack := c.want("POST subscriptions/billing:pull", `{"maxMessages":1}`, 200, `"ackId":"(.*?)".*"aGk=".*"`+id)[0]
	c.want("POST subscriptions/billing:acknowledge", `{"ackIds":["`+ack+`"]}`, 200, `^\{\}$`)
	c.with("X-HTTP-Method-Override", "PATCH").
		want("POST topics/orders?updateMask=labels", `{"topic":{"name":"orders","labels":{"a":"b"}}}`, 200, `"a":"b"`)
	c.with("Content-Type", "").want("PUT topics/Odd%25+~", "", 200, `topics/Odd%\+~"`)
	c.want("PUT /v1/projects/example.com:shop/topics/orders", "{}", 200, "example.com:shop")
	c.want("GET topics?pageSize=1", "", 200, "nextPageToken")
	c.want("GET /v1/topics/shop.orders", "", 200, `"maxMessageBytes":10485760`)

	compressed := c.with("Content-Encoding", "gzip")
	compressed.want("POST topics/orders:publish", gzipText(publishJSON), 200, "messageIds")
	compressed.want("POST topics/orders:publish", gzipText(strings.Repeat(" ", 17<<20)), 400, "too long")
	compressed.want("POST topics/orders:publish", publishJSON, 400, "cannot be read")

	c.want("PUT topics/orders", "", 409, `^\{"error":\{"code":409,"message":".+","status":"ALREADY_EXISTS"`)
	c.want("GET topics/x", "", 400, `"@type":"type.googleapis.com/google.rpc.BadRequest"`)
	c.want("PUT topics/typo", `{"lables":{}}`, 400, "lables.*INVALID_ARGUMENT")
	c.want("PUT topics/kms", `{"kmsKeyName":"k"}`, 501, "kms_key_name is not supported")
	c.want("PUT topics/deep", `{"labels":`+strings.Repeat("[", 100)+strings.Repeat("]", 99)+strings.Repeat(",0", 300_000),
		400, "list entries")
	c.want("GET topics/orders:getIamPolicy", "", 501, "GetIamPolicy is not supported")
	c.want("POST schemas?schemaId=abc", `{"type":"AVRO"}`, 501, "CreateSchema is not supported")
	c.want("POST subscriptions/billing:detach", "", 501, "DetachSubscription is not supported")
	c.want("POST topics/orders:invented", "{}", 404, "no route.*NOT_FOUND")
	c.with("Content-Type", "text/plain").want("POST topics/orders:publish", publishJSON, 400, "application/json")

	c.do("POST /google.pubsub.v1.Publisher/invented", "{}")
	c.want("GET /metrics", "", 200, `tapedeck_requests_total\{code="ok".*"/google.pubsub.v1.Publisher/Publish"\} 2\n`)
	if _, metrics := c.do("GET /metrics", ""); strings.Contains(metrics, "invented") {
		t.Error("a client chose a metric label")
	}
}

func gzipText(text string) string {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}
