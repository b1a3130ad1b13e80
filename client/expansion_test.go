package client_test

import (
	"bytes"
	"errors"
	"net/http"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func startWithRPC(t *testing.T) ([]string, tapedeckv1connect.PubSubServiceClient) {
	addresses := livetest.Start(t, 1).Addresses()
	transport := connecthttp.NewTransport(http.DefaultClient, "http://"+addresses[0])
	return addresses, tapedeckv1connect.NewPubSubServiceClient(connect.NewClient(transport))
}

func plainWorkload(messages int) workload {
	return workload{mode: tapedeckv1.Mode_MODE_ORDERED, selectivity: 1, batchMessages: 1000, messageBytes: 200,
		messages: messages, keys: 1, partitions: 1, workers: 1, maxBytes: 4 << 20}
}

func TestFilterThatMatchesEveryOtherMessage(t *testing.T) {
	w := plainWorkload(2000)
	w.selectivity = 2
	w.run(t, livetest.Start(t, 1).Addresses(), "t")
}

// Each redelivered message has a range of its own.
func TestRedeliveriesStayWithinMaxBytes(t *testing.T) {
	addresses, rpc := startWithRPC(t)
	w := plainWorkload(200)
	w.compression = client.Zstd
	w.publish(t, addresses, "t")
	pull := &tapedeckv1.PullRequest{Subscription: "t/s", Member: "a", MaxBytes: 10_000, RawBatches: true,
		Wait: durationpb.New(time.Minute)}
	res, err := rpc.Pull(t.Context(), pull)
	if err != nil || rangeMessages(res) != 200 {
		t.Fatalf("%d messages, error %v", rangeMessages(res), err)
	}
	all := &tapedeckv1.DeliveredOffsets{}
	for o := range uint64(200) {
		all.Offsets = append(all.Offsets, o)
	}
	if _, err := rpc.Nack(t.Context(), &tapedeckv1.NackRequest{Subscription: "t/s", Member: "a",
		Generation: res.GetGeneration(), Offsets: []*tapedeckv1.DeliveredOffsets{all}}); err != nil {
		t.Fatal(err)
	}
	if res, err = rpc.Pull(t.Context(), pull); err != nil || rangeMessages(res) == 0 || proto.Size(res) > 10_000 {
		t.Fatalf("%d messages in %d bytes, error %v", rangeMessages(res), proto.Size(res), err)
	}
}

func TestUndecodableBatchesAreRefused(t *testing.T) {
	addresses, rpc := startWithRPC(t)
	w := plainWorkload(0)
	w.publish(t, addresses, "t")
	messages := []batch.Message{{Payload: []byte("hello")}}
	s2Stream := func(dst, raw []byte) []byte {
		out := bytes.NewBuffer(dst)
		stream := s2.NewWriter(out)
		if err := errors.Join(stream.EncodeBuffer(raw), stream.Close()); err != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	garbage := func(dst, raw []byte) []byte {
		return append(dst, s2.Encode(nil, bytes.Repeat([]byte{0xff}, len(raw)))...)
	}
	// The length of this attribute overflows its field.
	overflow := []batch.Message{{Attributes: []batch.Attribute{{Name: "a", Value: string(make([]byte, 1<<16))}}}}
	for name, v := range map[string]batch.View{
		"s2 stream":              batch.Encode(messages, batch.Options{Compression: batch.S2, Pack: s2Stream}),
		"wrong codec":            batch.Encode(messages, batch.Options{Compression: batch.Zstd, Pack: s2Stream}),
		"compressed garbage":     batch.Encode(messages, batch.Options{Compression: batch.S2, Pack: garbage}),
		"malformed uncompressed": batch.Encode(overflow, batch.Options{}),
	} {
		v.StampWith(0, 0, ^batch.StampFlags(0)) // a client cannot claim that a batch is verified
		_, err := rpc.PublishBatch(t.Context(), &tapedeckv1.PublishBatchRequest{Topic: "t", Batch: v})
		if err == nil || connect.CodeOf(err) != connect.CodeInvalidArgument {
			t.Errorf("%s: error %v", name, err)
		}
	}
	res, err := rpc.Fetch(t.Context(), &tapedeckv1.FetchRequest{Topic: "t"})
	if err != nil || res.GetHighWatermark() != 0 {
		t.Fatalf("%d messages are stored, error %v", res.GetHighWatermark(), err)
	}
}
