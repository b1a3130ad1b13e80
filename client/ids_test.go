package client_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// idFixture is a cluster with the topic "orders".
type idFixture struct {
	*testing.T
	cluster *livetest.Cluster
	client  *client.Client
}

func startIDFixture(t *testing.T, nodes int, partitions uint32) idFixture {
	t.Parallel()
	cluster := livetest.Start(t, nodes)
	c, err := client.New(client.Config{Addresses: cluster.Addresses()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	f := idFixture{t, cluster, c}
	_, err = c.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "orders", Partitions: partitions})
	f.must(err)
	return f
}

func (f idFixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// publish uses a new producer, as a restarted publisher would.
func (f idFixture) publish(compression client.Compression, messages ...*client.Message) []client.Result {
	f.Helper()
	p, err := f.client.NewProducer(f.Context(), "orders", client.WithCompression(compression))
	f.must(err)
	results, err := p.PublishBatch(f.Context(), messages)
	f.must(err)
	f.must(p.Close(f.Context()))
	return results
}

// await returns the first messages of partition 0, once it has so many.
func (f idFixture) await(count int) (messages []*client.Message) {
	f.Helper()
	for len(messages) < count {
		got, err := f.client.Fetch(f.Context(),
			client.FetchRequest{Topic: "orders", Offset: uint64(len(messages)), Wait: time.Second})
		f.must(err)
		messages = append(messages, got.Messages...)
	}
	return messages
}

func messagesWithIDs(ids ...string) (messages []*client.Message) {
	for _, id := range ids {
		messages = append(messages, &client.Message{ID: id, Payload: []byte(id)})
	}
	return messages
}

func TestRepeatsAfterARestartOfEverything(t *testing.T) {
	f := startIDFixture(t, 3, 4)
	var ids []string
	for i := range 200 {
		ids = append(ids, fmt.Sprint("order-", i))
	}
	first := f.publish(client.NoCompression, messagesWithIDs(ids[:100]...)...)
	for _, node := range []string{"n1", "n2", "n3"} {
		f.must(f.cluster.Stop(node))
	}
	f.must(f.cluster.Restart("n1", "n2", "n3"))

	again := f.publish(client.Zstd, messagesWithIDs(ids...)...)
	for i, want := range first {
		want.Duplicate = true
		if again[i] != want {
			t.Fatalf("the repeat of %s got %+v, want %+v", ids[i], again[i], want)
		}
	}
	topic, err := f.client.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: "orders"})
	f.must(err)
	var stored uint64
	for _, p := range topic.GetPartitions() {
		stored += p.GetHighWatermark()
	}
	if stored != 200 {
		t.Fatalf("%d messages are stored, want 200", stored)
	}

	more := &tapedeckv1.UpdateTopicRequest{Topic: "orders", Partitions: new(uint32(8))}
	if _, err := f.client.UpdateTopic(t.Context(), more); err == nil || !strings.Contains(err.Error(), "message IDs") {
		t.Fatalf("adding partitions while IDs are remembered: %v", err)
	}
}

func TestRepublishedMessageIsNoRepeat(t *testing.T) {
	f := startIDFixture(t, 1, 1)
	f.publish(client.NoCompression, &client.Message{ID: "a", Attributes: map[string]string{"color": "red"}})
	received := f.await(1)[0]
	renamed := *received
	renamed.ID = "b"

	results := f.publish(client.NoCompression, received, &client.Message{Attributes: received.Attributes},
		&client.Message{ID: received.ID, Attributes: received.Attributes}, &renamed, &renamed)
	want := []client.Result{{Offset: 1}, {Offset: 2}, {Duplicate: true}, {Offset: 3}, {Offset: 3, Duplicate: true}}
	if !slices.Equal(results, want) {
		t.Fatalf("got %+v, want %+v", results, want)
	}
	for i, m := range f.await(4) {
		if id := []string{"a", "a", "", "b"}[i]; m.ID != id || len(m.Attributes) != 1 {
			t.Errorf("offset %d has the ID %q and the attributes %v, want %q and the color", i, m.ID, m.Attributes, id)
		}
	}
}

func TestScheduledRepeatIsDroppedOnce(t *testing.T) {
	f := startIDFixture(t, 1, 1)
	f.publish(client.NoCompression, messagesWithIDs("a")...)
	schedule := func(ids ...string) []string {
		var messages []client.ScheduledMessage
		for _, m := range messagesWithIDs(ids...) {
			messages = append(messages, client.ScheduledMessage{Message: m})
		}
		got, err := f.client.Schedule(t.Context(), "orders", messages...)
		f.must(err)
		return got
	}
	first, second := schedule("a"), schedule("a", "b")
	if second[0] != first[0] || second[1] == first[0] {
		t.Fatalf("the calls returned %v and %v", first, second)
	}
	var ids []string
	for _, m := range f.await(3) {
		ids = append(ids, m.ID)
	}
	if want := []string{"a", "a", "b"}; !slices.Equal(ids, want) {
		t.Fatalf("the topic has the IDs %v, want %v", ids, want)
	}
}

func TestIDWindowSetting(t *testing.T) {
	f := startIDFixture(t, 1, 1)
	for window, isValid := range map[time.Duration]bool{0: false, time.Millisecond: false, 25 * time.Hour: false,
		time.Second: true, 10 * time.Minute: true, 24 * time.Hour: true} {
		update := &tapedeckv1.UpdateTopicRequest{Topic: "orders", IdWindow: durationpb.New(window)}
		if _, err := f.client.UpdateTopic(t.Context(), update); (err == nil) != isValid {
			t.Fatalf("a window of %v: error %v", window, err)
		}
		got, err := f.client.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: "orders"})
		f.must(err)
		if isValid && got.GetIdWindow().AsDuration() != window {
			t.Fatalf("the window is %v, want %v", got.GetIdWindow().AsDuration(), window)
		}
	}
}
