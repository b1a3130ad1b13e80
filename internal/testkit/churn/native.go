package churn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

func publish(ctx context.Context, c *client.Client, topic string, messages []*client.Message,
	options ...client.ProducerOption,
) error {
	p, err := c.NewProducer(ctx, topic, options...)
	if err != nil {
		return err
	}
	_, err = p.PublishBatch(ctx, messages)
	return errors.Join(err, p.Close(ctx))
}

// consume passes a subscription's messages to handle, and acks them, until handle returns false.
func consume(ctx context.Context, c *client.Client, subscription string, handle func(*client.Message) bool) error {
	s, err := c.Subscribe(ctx, subscription)
	if err != nil {
		return err
	}
	for m, err := range s.Messages(ctx) {
		if err != nil {
			return err
		}
		if !handle(m) {
			m.Ack()
			return nil
		}
	}
	return fmt.Errorf("%s has not delivered all messages: %w", subscription, ctx.Err())
}

// roundTrip publishes a message, and waits for it in a subscription of its topic.
func (l *Load) roundTrip(ctx context.Context, c *client.Client, topic, subscription string) error {
	payload := l.newName("message")
	if err := publish(ctx, c, topic, []*client.Message{{Payload: []byte(payload)}}); err != nil {
		return err
	}
	return consume(ctx, c, topic+"/"+subscription, func(m *client.Message) bool { return string(m.Payload) != payload })
}

func (l *Load) publishOrders(ctx context.Context, c *client.Client) error {
	return publish(ctx, c, orders, []*client.Message{l.newOrder(), l.newOrder()})
}

// publishAsOlderClient stands for the clients before 0.7.0, which open a random name for each producer. It opens one
// for each client of the cycle, as if all of them were older ones.
func (l *Load) publishAsOlderClient(ctx context.Context, c *client.Client) error {
	for range CycleLength {
		name := client.WithProducerName(fmt.Sprintf("go-%016x", l.random.Uint64()))
		if err := publish(ctx, c, orders, []*client.Message{l.newOrder()}, name); err != nil {
			return err
		}
	}
	return nil
}

// schedule leaves an order that is due at once, a reminder that is due later, and a canceled reminder.
func (l *Load) schedule(ctx context.Context, c *client.Client) error {
	order := client.ScheduledMessage{Message: l.newOrder(), Delay: time.Millisecond}
	if _, err := c.Schedule(ctx, orders, order); err != nil {
		return err
	}
	reminder := client.ScheduledMessage{Message: &client.Message{Payload: []byte("call back")}, Delay: l.cfg.Lifetime}
	ids, err := c.Schedule(ctx, reminders, reminder, reminder)
	if err != nil {
		return err
	}
	_, err = c.CancelScheduled(ctx, reminders, ids[0])
	return err
}

// useToken publishes as a new principal with a rule and a quota, and revokes the token of the previous one.
func (l *Load) useToken(ctx context.Context, admin *client.Client) error {
	principal := l.newName("job")
	token, err := admin.CreateToken(ctx,
		&tapedeckv1.CreateTokenRequest{Principal: principal, Ttl: durationpb.New(l.cfg.Lifetime)})
	if err != nil {
		return err
	}
	rule := &tapedeckv1.Rule{Principal: principal, Permission: tapedeckv1.Permission_PERMISSION_PUBLISH, Resource: orders}
	quota := &tapedeckv1.Quota{Principal: principal, PublishBytesPerSecond: 1 << 20}
	if err := errors.Join(admin.GrantPermission(ctx, rule), admin.SetQuota(ctx, quota)); err != nil {
		return err
	}
	cfg := l.cfg.Client
	cfg.Token = token.GetSecret()
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	err = errors.Join(l.publishOrders(ctx, c), admin.RevokePermission(ctx, rule), admin.DeleteQuota(ctx, principal))
	if err == nil && l.lastToken != "" {
		// An expired token would stay in the catalog until that has 10,000.
		err = admin.RevokeToken(ctx, l.lastToken)
	}
	l.lastToken = token.GetToken().GetId()
	return err
}

// changeSettings overwrites one key, and creates and deletes another. A tail must then end with the new value.
func (l *Load) changeSettings(ctx context.Context, c *client.Client) error {
	const lasting = "version"
	key, value := []byte(l.newName("key")), []byte(l.newName("value"))
	changes := []*client.Message{{Key: key, Payload: value}, {Key: key, Tombstone: true},
		{Key: []byte(lasting), Payload: value}}
	if err := publish(ctx, c, settings, changes); err != nil {
		return err
	}
	tail, err := c.Tail(ctx,
		&tapedeckv1.TailRequest{Topic: settings, Start: &tapedeckv1.TailRequest_Earliest{}, StopAtEnd: true})
	if err != nil {
		return err
	}
	var last []byte
	for m, err := range tail.Messages(ctx) {
		if err != nil {
			return err
		}
		if string(m.Key) == lasting {
			last = m.Payload
		}
	}
	if !slices.Equal(last, value) {
		return fmt.Errorf("the tail ended with %q, want %q", last, value)
	}
	return nil
}

// failJobs dead-letters two jobs, and redrives the second. The first stays until retention deletes it.
func (l *Load) failJobs(ctx context.Context, c *client.Client) error {
	const subscription = jobs + "/workers"
	abandoned, redriven := l.newName("job"), l.newName("job")
	failing := []*client.Message{{Payload: []byte(abandoned)}, {Payload: []byte(redriven)}}
	if err := publish(ctx, c, jobs, failing); err != nil {
		return err
	}
	rejected := map[string]bool{}
	err := consume(ctx, c, subscription, func(m *client.Message) bool {
		m.Reject(errors.New("the job has failed"))
		rejected[string(m.Payload)] = true
		return !rejected[abandoned] || !rejected[redriven]
	})
	if err != nil {
		return err
	}
	offset, err := awaitDeadLetter(ctx, c, redriven)
	if err != nil {
		return err
	}
	positions := []*tapedeckv1.LetterPosition{{Offset: offset}}
	if _, err := c.Redrive(ctx, client.RedriveRequest{Topic: deadLetters, Positions: positions}); err != nil {
		return err
	}
	return consume(ctx, c, subscription, func(m *client.Message) bool { return string(m.Payload) != redriven })
}

func awaitDeadLetter(ctx context.Context, c *client.Client, payload string) (offset uint64, _ error) {
	tail, err := c.Tail(ctx, &tapedeckv1.TailRequest{Topic: deadLetters, Start: &tapedeckv1.TailRequest_Last{Last: 4}})
	if err != nil {
		return 0, err
	}
	for m, err := range tail.Messages(ctx) {
		if err != nil {
			return 0, err
		}
		if string(m.Payload) == payload {
			return m.Offset, nil
		}
	}
	return 0, fmt.Errorf("%s has no dead letter: %w", payload, ctx.Err())
}

func (l *Load) useTemporaryTopic(ctx context.Context, c *client.Client) error {
	topic := l.newName("replies")
	if _, err := c.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: topic, Partitions: 1}); err != nil {
		return err
	}
	if _, err := c.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: topic, Name: "all"}); err != nil {
		return err
	}
	if err := l.roundTrip(ctx, c, topic, "all"); err != nil {
		return err
	}
	// The scheduled message adds a hidden topic, which must go with this one.
	late := client.ScheduledMessage{Message: &client.Message{Payload: []byte("late")}, Delay: time.Hour}
	if _, err := c.Schedule(ctx, topic, late); err != nil {
		return err
	}
	_, err := c.DeleteTopic(ctx, &tapedeckv1.DeleteTopicRequest{Topic: topic, Force: true})
	return err
}

// useTemporarySubscription leaves a subscription with a snapshot to expire.
func (l *Load) useTemporarySubscription(ctx context.Context, c *client.Client) error {
	name := l.newName("cache")
	_, err := c.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: reminders, Name: name,
		Start: &tapedeckv1.CreateSubscriptionRequest_Latest{}, ExpireWhenUnusedIn: durationpb.New(l.cfg.Lifetime)})
	if err != nil {
		return err
	}
	if err := l.roundTrip(ctx, c, reminders, name); err != nil {
		return err
	}
	_, err = c.CreateSnapshot(ctx, reminders+"/"+name, "warm")
	return err
}

func (l *Load) transferLeader(ctx context.Context, c *client.Client) error {
	cluster, err := c.GetCluster(ctx)
	if err != nil {
		return err
	}
	nodes := cluster.GetNodes()
	request := &tapedeckv1.TransferLeaderRequest{Topic: orders, Partition: l.random.Uint32N(orderPartitions),
		ToNode: nodes[l.random.IntN(len(nodes))].GetId()}
	// A node that has just restarted must catch up first.
	return retry(ctx, func() error { return c.TransferLeader(ctx, request) })
}

func (l *Load) ship(ctx context.Context, c *client.Client) error {
	err := consume(ctx, c, orders+"/"+shipping, func(m *client.Message) bool {
		l.ledger.receive(shipping, m.Payload)
		return l.ledger.hasUnread(shipping)
	})
	return errors.Join(err, l.ledger.missing(shipping))
}
