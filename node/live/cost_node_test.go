//go:build integration

package live_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/pubsub"
)

const (
	adminToken    = "admin-token-for-tests-0123456789abcdef"
	similarTopics = 100
)

// costNode is a node with all listeners, authentication and the least memory, whose steps are measured.
type costNode struct {
	*live.Node
	t      *testing.T
	kafka  string
	client *http.Client
	tokens map[string]string // by caller
	ackID  string            // of a Pub/Sub message

	largestStep atomic.Uint64 // bytes allocated
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// allocated returns the bytes that the process has allocated so far.
func allocated(sample []metrics.Sample) uint64 {
	sample[0].Name = "/gc/heap/allocs:bytes"
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func startCostNode(t *testing.T) *costNode {
	dir := t.TempDir()
	tokenFile := filepath.Join(t.TempDir(), "token")
	must(0, os.WriteFile(tokenFile, []byte(adminToken), 0o600))
	files := must(osdisk.Open(dir))
	t.Cleanup(func() { _ = files.Close() })
	listener, kafka := must(net.Listen("tcp", "127.0.0.1:0")), must(net.Listen("tcp", "127.0.0.1:0"))
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	n := &costNode{t: t, kafka: kafka.Addr().String(),
		client: &http.Client{Transport: &http.Transport{Protocols: protocols}}}
	sample := make([]metrics.Sample, 1)
	n.Node = must(live.StartObserved(live.Config{
		ID: "n1", Peers: []model.Node{{ID: "n1", Address: listener.Addr().String()}}, Listener: listener,
		FS: files, Journal: journal.New(filepath.Join(dir, "journal")), Log: slog.New(slog.DiscardHandler),
		Memory: 256 << 20, Auth: &live.AuthConfig{AdminTokenFile: tokenFile},
		Push:  live.PushConfig{Allow: []string{"loopback"}},
		Kafka: live.KafkaConfig{Listener: kafka}, Adapter: pubsub.Config{Partitions: 1}.Adapter,
	}, func(step func()) {
		before := allocated(sample)
		step()
		n.largestStep.Store(max(n.largestStep.Load(), allocated(sample)-before))
	}))
	t.Cleanup(n.Kill)
	must(0, n.WaitReady(t.Context()))
	return n
}

// post sends a JSON request and returns the response, which must be a success.
func (n *costNode) post(token, procedure, format string, args ...any) (response map[string]any) {
	n.t.Helper()
	req := must(http.NewRequest(http.MethodPost, n.URL()+"/"+procedure, strings.NewReader(fmt.Sprintf(format, args...))))
	req.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token}}
	res, err := n.client.Do(req)
	if err != nil {
		panic(err)
	}
	defer func() { _ = res.Body.Close() }()
	if err := json.NewDecoder(res.Body).Decode(&response); err != nil || res.StatusCode != http.StatusOK {
		n.t.Fatalf("%s: %v %v", procedure, err, response)
	}
	return response
}

// populate creates the resources that the samples name, and the callers.
func (n *costNode) populate() {
	admin := func(procedure, format string, args ...any) map[string]any {
		n.t.Helper()
		return n.post(adminToken, procedure, format, args...)
	}
	create := &kmsg.CreateTopicsRequest{Version: 4}
	for _, name := range []string{"t", "w"} {
		admin("tapedeck.v1.AdminService/CreateTopic", `{"name":%q,"replicas":1,"partitions":1}`, name)
	}
	for i := range similarTopics {
		create.Topics = append(create.Topics,
			kmsg.CreateTopicsRequestTopic{Topic: similarName(i), NumPartitions: 1, ReplicationFactor: 1})
	}
	conn := n.dial(adminToken)
	defer func() { _ = conn.Close() }()
	must(conn.Call(create))
	admin("tapedeck.v1.AdminService/CreateSubscription", `{"topic":"t","name":"s"}`)
	for range 10 {
		must(conn.Call(kafkatest.Produce("t", 0, kafkatest.Plain(strings.Repeat("x", 1e6)))))
	}
	metadata := kafkatest.Metadata("t")
	metadata.Version = 12
	costTopicID = must(conn.Call(metadata)).(*kmsg.MetadataResponse).Topics[0].TopicID
	must(conn.Call(kafkatest.ConfigureGroup("shared", "share.auto.offset.reset", "earliest")))
	commit := kafkatest.Commit("g", "t", 0, 0)
	commit.Topics[0].Partitions[0].Metadata = new(strings.Repeat("x", 4096))
	must(conn.Call(commit))

	admin("google.pubsub.v1.Publisher/CreateTopic", `{"name":%s}`, psTopic)
	admin("google.pubsub.v1.Subscriber/CreateSubscription", `{"name":%s,"topic":%s}`, psSubscription, psTopic)
	admin("google.pubsub.v1.Publisher/Publish", `{"topic":%s,"messages":[{"data":"eA=="}]}`, psTopic)
	pulled := admin("google.pubsub.v1.Subscriber/Pull", `{"subscription":%s,"maxMessages":1}`, psSubscription)
	n.ackID = pulled["receivedMessages"].([]any)[0].(map[string]any)["ackId"].(string)

	n.tokens = map[string]string{"admin": adminToken, "unauthenticated": ""}
	for _, principal := range []string{"denied", "throttled"} {
		n.tokens[principal] = admin("tapedeck.v1.AuthService/CreateToken", `{"principal":%q}`, principal)["secret"].(string)
	}
	for _, permission := range []string{"PUBLISH", "CONSUME"} {
		admin("tapedeck.v1.AuthService/GrantPermission",
			`{"rule":{"principal":"throttled","permission":"PERMISSION_%s","resource":"*"}}`, permission)
	}
	admin("tapedeck.v1.AuthService/SetQuota",
		`{"quota":{"principal":"throttled","publishBytesPerSecond":1,"consumeBytesPerSecond":1}}`)
	n.post(n.tokens["throttled"], "tapedeck.v1.PubSubService/PublishBatch", `{"topic":"w","batch":%q}`, encodedBatch(1e5))
	n.post(n.tokens["throttled"], "tapedeck.v1.PubSubService/Fetch", `{"topic":"t"}`)
}

// dial connects to the Kafka listener, and logs in unless the token is empty.
func (n *costNode) dial(token string) *kafkatest.Conn {
	conn := &kafkatest.Conn{Conn: must(net.Dial("tcp", n.kafka))}
	if token != "" && must(conn.Login("PLAIN", token)).ErrorCode != 0 {
		n.t.Fatal("the login failed")
	}
	return conn
}

// A sender sends the bytes of a request, after which it sends nothing more, and returns the size of the first response.
// It allocates next to nothing, so that the process's allocations are the node's.
type sender func(token string, data []byte, complete bool) (responseBytes int)

func (n *costNode) sendKafka(token string, data []byte, complete bool) int {
	conn := n.dial(token)
	defer func() { _ = conn.Close() }()
	const keyAt = 4
	if token != "" && len(data) > keyAt+1 && kmsg.Key(data[keyAt+1]) == kmsg.ShareAcknowledge {
		_, _ = conn.Call(kafkatest.ShareFetch("shared", "m", costTopicID)) // it needs a session
	}
	_, _ = conn.Write(data) // the node may have closed the connection
	if !complete {
		_ = conn.Conn.(*net.TCPConn).CloseWrite()
	}
	return discardFrame(conn, 0)
}

// grpcSender sends gRPC or gRPC-Web, which frame a request in the same way.
func (n *costNode) grpcSender(procedure, contentType string) sender {
	return func(token string, data []byte, _ bool) int {
		ctx, cancel := context.WithCancel(n.t.Context())
		defer cancel()
		req := must(http.NewRequestWithContext(ctx, http.MethodPost, n.URL()+procedure, bytes.NewReader(data)))
		req.Header.Set("Content-Type", contentType)
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		isTail := strings.HasSuffix(procedure, "/Tail")
		if strings.Contains(procedure, "Stream") || isTail { // it may have nothing to send
			req.Header.Set("Grpc-Timeout", "200m")
		}
		res, err := n.client.Do(req)
		if err != nil {
			panic(err)
		}
		defer func() { _ = res.Body.Close() }()
		if isTail { // its first response has no messages, and the node reads ahead of the others
			size, _ := io.Copy(io.Discard, res.Body)
			return int(size) + len(res.Header.Get("Grpc-Message"))
		}
		return discardFrame(res.Body, 1) + len(res.Header.Get("Grpc-Message"))
	}
}

// discardFrame reads a frame whose 32-bit length follows flagBytes, and returns that length or 0.
func discardFrame(r io.Reader, flagBytes int) int {
	header := make([]byte, flagBytes+4)
	if _, err := io.ReadFull(r, header); err != nil {
		return 0
	}
	size, _ := io.CopyN(io.Discard, r, int64(binary.BigEndian.Uint32(header[flagBytes:])))
	return int(size)
}

// cost is what a request has taken.
type cost struct{ response, allocated, largestStep int }

// measure fails the test unless the node gives back all that it has charged for the request.
func (n *costNode) measure(send func() int) cost {
	sample := make([]metrics.Sample, 1)
	n.largestStep.Store(0)
	before := allocated(sample)
	response := send()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	for tick := time.Tick(time.Millisecond); n.Charged() != 0; <-tick {
		if ctx.Err() != nil {
			n.t.Fatalf("%d bytes remain charged", n.Charged())
		}
	}
	return cost{response, int(allocated(sample) - before), int(n.largestStep.Load())}
}
