package authtest

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect/v2"
	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

func leastMemory(cfg *live.Config) { cfg.Memory = 256 << 20 }

// metric returns the first sample of a metric, or 0.
func (c *cluster) metric(name string) float64 {
	_, text, _ := c.caller(0, adminToken, "").request(http.MethodGet, "/metrics", "")
	sample := regexp.MustCompile(`(?m)^` + name + `\{.*\} (\S+)$`).FindStringSubmatch(text)
	if sample == nil {
		return 0
	}
	return must(strconv.ParseFloat(sample[1], 64))
}

// publish sends one message, without retries.
func (u caller) publish(size int) error {
	payload := base64.StdEncoding.EncodeToString(make([]byte, size))
	return errorOf(u.call("Publish", `{"topic":"t","messages":[{"payload":"`+payload+`"}]}`))
}

// overQuota returns a publisher that has used its quota for an hour.
func (c *cluster) overQuota(principal string) caller {
	check(c.t, c.admin.SetQuota(c.t.Context(), &tapedeckv1.Quota{Principal: principal, PublishBytesPerSecond: 1}), success)
	u := c.user(principal, "publish t")
	check(c.t, u.publish(4000), success)
	return u
}

// stall sends only the header of a request.
func stall(conn *kafkatest.Conn, key kmsg.Key, size int) {
	must(conn.Call(&kmsg.ApiVersionsRequest{})) // the connection is being served
	header := binary.BigEndian.AppendUint32(nil, uint32(size))
	must(conn.Write(append(binary.BigEndian.AppendUint16(header, uint16(key)), 0, 0, 0, 0, 0, 1)))
}

func TestStalledKafkaRequestsHoldNoMemory(t *testing.T) {
	c := startKafka(t, leastMemory)
	anonymous, alice := c.caller(0, "", ""), c.user("alice", "publish t")
	for range 4 {
		stall(c.login(alice), kmsg.Produce, 8<<20)
	}
	for range 40 {
		stall(c.dial(anonymous), kmsg.SASLAuthenticate, 64<<10)
	}
	if held := c.metric("tapedeck_requests_bytes"); held != 0 {
		t.Errorf("headers hold %v bytes", held)
	}
	check(t, alice.publish(1e6), success)
}

func TestIncompleteLoginsKeepOutNoOtherClient(t *testing.T) {
	c := startKafka(t, leastMemory)
	for range 60 {
		conn := c.dial(c.caller(0, "", ""))
		stall(conn, kmsg.SASLAuthenticate, 64<<10)
		must(conn.Write(make([]byte, 60<<10)))
	}
	if held := c.metric("tapedeck_requests_bytes"); held != 0 {
		t.Errorf("logins hold %v bytes of the budget for requests", held)
	}
	resp := must(c.login(c.user("alice", "publish t")).Call(kafkatest.Produce("t", 0, kafkatest.Plain("x"))))
	if code := firstCode(resp); code != 0 {
		t.Errorf("got code %d", code)
	}
}

func TestThrottledProducersLeaveMemoryForOtherPrincipals(t *testing.T) {
	var producers sync.WaitGroup
	t.Cleanup(producers.Wait)
	c := startKafka(t, leastMemory)
	alice, bob := c.user("alice", "publish t"), c.user("bob", "publish t")
	check(t, c.admin.SetQuota(t.Context(), &tapedeckv1.Quota{Principal: "alice", PublishBytesPerSecond: 1}), success)
	small := kafkatest.Produce("t", 0, kafkatest.Plain(strings.Repeat("x", 250_000)))
	for range 16 {
		conn := c.login(alice)
		producers.Go(func() {
			for range 8 {
				_, _ = conn.Send(small)
			}
		})
	}
	eventually(t, "alice has all that she can get", func() bool { return c.metric("tapedeck_requests_bytes") > 27<<20 })
	check(t, bob.publish(1e6), success)
	produce := kafkatest.Produce("t", 0, kafkatest.Plain(strings.Repeat("x", 1e6)))
	if code := firstCode(must(c.login(bob).Call(produce))); code != 0 {
		t.Errorf("bob's producer got code %d", code)
	}
}

// The batch is invalid, which only decompression can find out.
func TestKafkaBatchesAreRefusedBeforeDecoding(t *testing.T) {
	c := startKafka(t)
	garbage := func([]byte) []byte { return []byte("not gzip") }
	header := kmsg.RecordBatch{ProducerID: -1, Attributes: int16(kafka.Gzip)}
	produce := kafkatest.Produce("t", 0, kafkatest.Batch(header, garbage, kmsg.Record{}))
	produce.TimeoutMillis = 1
	for want, u := range map[kafka.Code]caller{
		kafka.InvalidRecord:            c.user("allowed", "publish t"),
		kafka.TopicAuthorizationFailed: c.user("denied", "publish other"),
		kafka.RequestTimedOut:          c.overQuota("throttled"),
	} {
		if got := firstCode(must(c.login(u).Call(produce))); got != want {
			t.Errorf("got code %d, want %d", got, want)
		}
	}
}

// The body is invalid, which only decoding can find out.
func TestLargeRequestsAreRefusedBeforeDecoding(t *testing.T) {
	c := start(t, 1)
	garbage := bytes.Repeat([]byte{0xff}, 100<<10)
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	must(w.Write(garbage))
	check(t, w.Close(), success)
	publish := methods()["Publish"]
	for want, u := range map[connect.Code]caller{
		connect.CodeResourceExhausted: c.overQuota("throttled"),
		connect.CodeInvalidArgument:   c.user("allowed", "publish t"),
		connect.CodePermissionDenied:  c.user("denied", "consume t"),
	} {
		for _, path := range []string{procedure(publish), "/v1/topics/t/publish"} {
			for encoding, body := range map[string][]byte{"identity": garbage, "gzip": compressed.Bytes()} {
				r := must(http.NewRequest(http.MethodPost, "https://"+u.address+path, bytes.NewReader(body)))
				r.Header.Set("Content-Type", "application/json")
				r.Header.Set("Content-Encoding", encoding)
				res, err := u.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				if text := string(must(io.ReadAll(res.Body))); !strings.Contains(text, want.String()) {
					t.Errorf("%s, %s: got %.200s, want %v", path, encoding, text, want)
				}
				_ = res.Body.Close()
			}
		}
		req := &tapedeckv1.PublishRequest{}
		req.ProtoReflect().SetUnknown(garbage)
		spec := connect.Spec{Procedure: procedure(publish), StreamType: connect.StreamTypeUnary}
		check(t, connect.NewClient(u.upgraded()).CallUnary(t.Context(), spec, req, &tapedeckv1.PublishResponse{}), want)
	}
}
