package authtest

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func rawToken(message string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...)
}

// sendRawToken sends version 0 of SaslHandshake and then a frame. It returns nil if the node answers with an empty
// token.
func sendRawToken(t *testing.T, conn *kafkatest.Conn, mechanism string, frame []byte) error {
	t.Helper()
	if code := firstCode(must(conn.Call(&kmsg.SASLHandshakeRequest{Mechanism: mechanism}))); code != kafka.None {
		t.Fatalf("the handshake got code %d", code)
	}
	must(conn.Write(frame))
	check(t, conn.SetReadDeadline(time.Now().Add(20*time.Second)), success)
	var size [4]byte
	_, err := io.ReadFull(conn, size[:])
	if errors.Is(err, os.ErrDeadlineExceeded) || size != [4]byte{} {
		t.Fatalf("got the size %v and the error %v", size, err)
	}
	return err
}

func TestKafkaLoginWithRawTokens(t *testing.T) {
	c := startKafka(t)
	ann, bob := c.user("ann", "consume t"), c.user("bob", "consume t")
	for mechanism, message := range map[string]string{
		"PLAIN":       "ann\x00ann\x00" + ann.token(),
		"OAUTHBEARER": "n,,\x01auth=Bearer " + ann.token() + "\x01\x01",
	} {
		conn := c.dial(c.caller(0, "", ""))
		check(t, sendRawToken(t, conn, mechanism, rawToken(message)), success)
		allowed := firstCode(must(conn.Call(kafkatest.Fetch("t", 0))))
		denied := firstCode(must(conn.Call(kafkatest.Produce("t", 0, kafkatest.Plain("x")))))
		if allowed != kafka.None || denied != kafka.TopicAuthorizationFailed {
			t.Errorf("%s: a fetch got code %d, and a produce %d", mechanism, allowed, denied)
		}
		if sendRawToken(t, conn, "PLAIN", rawToken("\x00\x00"+bob.token())) == nil {
			t.Errorf("%s: the connection changed its principal", mechanism)
		}
	}
}

func TestRefusedRawTokenClosesTheConnection(t *testing.T) {
	c := startKafka(t)
	for _, row := range []struct{ mechanism, message, audited string }{
		{"PLAIN", "\x00ann\x00private", "token is"},
		{"OAUTHBEARER", "private", "the OAUTHBEARER message is invalid"},
		{"PLAIN", "", "the PLAIN message is invalid"},
	} {
		records := c.audited(func() {
			if sendRawToken(t, c.dial(c.caller(0, "", "")), row.mechanism, rawToken(row.message)) == nil {
				t.Errorf("%q was accepted", row.message)
			}
		})
		if !strings.Contains(records, "event=unauthenticated") || !strings.Contains(records, row.audited) {
			t.Errorf("got the records %q, want %q", records, row.audited)
		}
	}
	if strings.Contains(c.log.String(), "private") {
		t.Error("the log has a SASL message")
	}
	for _, size := range []uint32{64<<10 + 1, 1 << 31} {
		if sendRawToken(t, c.dial(c.caller(0, "", "")), "PLAIN", binary.BigEndian.AppendUint32(nil, size)) == nil {
			t.Errorf("a token of %d bytes was accepted", size)
		}
	}
}

func TestEveryAdvertisedKafkaVersionIsServed(t *testing.T) {
	c := startKafka(t)
	ann := c.user("ann", "publish *", "consume *", "manage *")
	conn := c.login(ann)
	for _, api := range must(conn.Call(&kmsg.ApiVersionsRequest{})).(*kmsg.ApiVersionsResponse).ApiKeys {
		rule := kafkaRules[kmsg.Key(api.ApiKey)]
		if rule.result == kafka.UnsupportedVersion {
			continue // it is advertised in order to be refused
		}
		for version := api.MinVersion; version <= api.MaxVersion; version++ {
			req := kmsg.RequestForKey(api.ApiKey)
			req.SetVersion(version)
			if produce, ok := req.(*kmsg.ProduceRequest); ok {
				produce.Acks = -1
			}
			resp, err := conn.Call(req)
			if err != nil || firstCode(resp) == kafka.UnsupportedVersion {
				t.Errorf("%s %d: got %+v and the error %v", kmsg.NameForKey(api.ApiKey), version, resp, err)
			}
			if err != nil || api.ApiKey == kmsg.SASLAuthenticate.Int16() {
				conn = c.login(ann)
			}
		}
	}
}
