package apptest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/client"
)

func TestSummaryClaimsNoSkippedCheck(t *testing.T) {
	for want, use := range map[string]func(*Cluster){
		"durable ok · ordered ok · reads ok": func(c *Cluster) { c.Publish("t", "", "lamp") },
		"nothing was checked": func(c *Cluster) {
			_, _ = c.admin.DeleteTopic(c.ctx, &tapedeckv1.DeleteTopicRequest{Topic: "t"})
		},
	} {
		t.Run("", func(t *testing.T) {
			c := replayFaults(t, "", Options{Nodes: 1}, func(c *Cluster) {
				c.CreateTopic("t", 1)
				c.Publish("t", "", "lamp")
				use(c)
			})
			if line := c.verdicts.Line(); !strings.HasPrefix(line, want) || len(c.notChecked) != 1 {
				t.Errorf("got %q, and not checked: %q", line, c.notChecked)
			}
		})
	}
}

func TestSkippedMessageRaisesNoFalseAlarm(t *testing.T) {
	subscriptions := []*tapedeckv1.CreateSubscriptionRequest{
		{Name: "ordered"},
		{Name: "shared", Mode: tapedeckv1.Mode_MODE_SHARED},
		{Name: "letters", MaxDeliveryAttempts: 5, DeadLetterTopic: "dead"},
	}
	c := replayFaults(t, "", Options{Nodes: 1}, func(c *Cluster) {
		c.CreateTopic("t", 1)
		c.CreateTopic("dead", 1)
		for _, settings := range subscriptions {
			settings.Topic = "t"
			if _, err := c.admin.CreateSubscription(c.ctx, settings); err != nil {
				c.t.Fatal(err)
			}
		}
		c.Publish("t", "", "poison")
		c.Publish("t", "", "lamp")
		for _, settings := range subscriptions {
			name := "t/" + settings.GetName()
			skip := &tapedeckv1.SkipMessageRequest{Subscription: name, Partition: new(uint32), Offset: new(uint64),
				Discard: settings.GetDeadLetterTopic() == ""}
			if _, err := c.admin.SkipMessage(c.ctx, skip); err != nil {
				c.t.Fatal(err)
			}
			consume(c, name, func(context.Context, *client.Message) error { return nil })
			c.AwaitAcked(name)
		}
		time.Sleep(time.Second)
	})
	if !slices.Contains(c.notChecked, "t/ordered (a message was skipped)") {
		t.Errorf("not checked: %q", c.notChecked)
	}
}

// post calls an RPC without the Go client.
func post(ctx context.Context, cfg client.Config, procedure string, request, response proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	body, _ := proto.Marshal(request)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+cfg.Addresses[0]+procedure,
		bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/proto")
	res, err := (&http.Transport{DialContext: cfg.Dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }()
	body, err = io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %w", body, cmp.Or(err, errors.New(res.Status)))
	}
	return proto.Unmarshal(body, response)
}

// ackSingly acks single offsets of t/s like the TypeScript client, and the newest first.
func ackSingly(ctx context.Context, cfg client.Config) error {
	pull := &tapedeckv1.PullRequest{Subscription: "t/s", Wait: durationpb.New(time.Second)}
	for sleep(ctx, time.Second) {
		var pulled tapedeckv1.PullResponse
		if err := post(ctx, cfg, tapedeckv1connect.PubSubServicePullProcedure, pull, &pulled); err != nil {
			continue
		}
		pull.Member = pulled.GetMember()
		for _, m := range slices.Backward(pulled.GetMessages()) {
			ack := &tapedeckv1.AckRequest{Subscription: "t/s", Member: pull.GetMember(), Generation: pulled.GetGeneration(),
				Offsets: []*tapedeckv1.AckOffsets{{Partition: m.GetPartition(), Offsets: []uint64{m.GetOffset()}}}}
			// The next pull starts at the cursor, and so repeats the message.
			_ = post(ctx, cfg, tapedeckv1connect.PubSubServiceAckProcedure, ack, &tapedeckv1.AckResponse{})
		}
	}
	return nil
}

func TestOrderedSubscriptionWithSingleAcksIsChecked(t *testing.T) {
	var c *Cluster
	Run(t, Options{Nodes: 1, Seeds: 1}, func(_ *testing.T, cluster *Cluster) {
		c = cluster
		c.CreateTopic("t", 2, "s")
		c.GoWithConfig(ackSingly)
		c.StartFaults(Rebalance, LostAcks, LostResponses, CrashAfterAck, NodeCrash)
		for i := range 120 {
			c.Publish("t", fmt.Sprint(i), "")
			time.Sleep(time.Second / 3)
		}
		c.Heal()
		c.AwaitAcked("t/s")
	})
	if v, _ := c.verdicts.Get(checker.SkippedMessage); v.Checked == 0 || len(c.notChecked) > 0 {
		t.Errorf("got %s, and not checked: %q", c.verdicts, c.notChecked)
	}
}
