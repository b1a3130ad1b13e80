package client_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// A worker nacks a message to retry it. After the last attempt, the broker moves the message to the
// dead-letter topic.
func Example_retriesAndDeadLetters() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c := orPanic(client.New(client.Config{Addresses: exampleCluster()}))
	defer c.Close()
	orPanic(c.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "emails"}))
	orPanic(c.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "emails.dead"}))
	orPanic(c.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{
		Topic: "emails", Name: "send", Mode: tapedeckv1.Mode_MODE_SHARED,
		MaxDeliveryAttempts: 3, DeadLetterTopic: "emails.dead", MinBackoff: durationpb.New(10 * time.Millisecond),
	}))
	producer := orPanic(c.NewProducer(ctx, "emails"))
	defer func() { panicOn(producer.Close(ctx)) }()
	orPanic(producer.Publish(ctx, &client.Message{Payload: []byte("nobody")}))

	send := func(address []byte) error { return fmt.Errorf("%s has no mailbox", address) }
	subscriber := orPanic(c.Subscribe(ctx, "emails/send"))
	workerCtx, stopWorker := context.WithCancel(ctx)
	stopped := make(chan error)
	go func() {
		stopped <- subscriber.Run(workerCtx, func(_ context.Context, m *client.Message) error {
			if err := send(m.Payload); err != nil {
				fmt.Printf("attempt %d: %v\n", m.Attempt, err)
				m.Nack(0) // retry after the subscription's backoff
			}
			return nil // acks unless the message was nacked; an error would stop Run
		})
	}()

	dead := orPanic(c.Fetch(ctx, client.FetchRequest{Topic: "emails.dead", Wait: 30 * time.Second})).Messages[0]
	stopWorker()
	panicOn(<-stopped)
	fmt.Printf("dead letter from %s: %s\n", dead.Attributes["tapedeck.dead-letter.subscription"], dead.Payload)
	// Output:
	// attempt 1: nobody has no mailbox
	// attempt 2: nobody has no mailbox
	// attempt 3: nobody has no mailbox
	// dead letter from emails/send: nobody
}

// Acknowledged messages stay in the topic, so a seek can deliver them again.
func Example_replay() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c := orPanic(client.New(client.Config{Addresses: exampleCluster()}))
	defer c.Close()
	prepare(ctx, c, "pages", "index", "home", "about") // a topic, a subscription and two messages

	consume := func() {
		for m, err := range orPanic(c.Subscribe(ctx, "pages/index")).Messages(ctx) {
			panicOn(err)
			fmt.Printf("%d %s\n", m.Offset, m.Payload)
			m.Ack()
			if string(m.Payload) == "about" {
				break
			}
		}
	}
	consume()

	fmt.Println("replaying the last hour")
	orPanic(c.Seek(ctx, &tapedeckv1.SeekRequest{
		Subscription: "pages/index",
		Target:       &tapedeckv1.SeekRequest_Time{Time: timestamppb.New(time.Now().Add(-time.Hour))},
	}))
	consume()
	// Output:
	// 0 home
	// 1 about
	// replaying the last hour
	// 0 home
	// 1 about
}

// On a cluster with TLS and authentication, an administrator gives an application a token that can only publish.
func Example_securedCluster() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	dir := orPanic(os.MkdirTemp("", "tapedeck-example-"))
	defer func() { panicOn(os.RemoveAll(dir)) }()
	adminToken := filepath.Join(dir, "admin.token")
	panicOn(os.WriteFile(adminToken, []byte(rand.Text()+rand.Text()), 0o600))

	// These options correspond to the --tls-* and --admin-token-file flags of tapedeck serve.
	cluster := orPanic(livetest.NewWith(dir, 3, livetest.Options{
		TLS:       true,
		Configure: func(cfg *live.Config) { cfg.Auth = &live.AuthConfig{AdminTokenFile: adminToken} },
	}))
	defer func() { panicOn(cluster.Close()) }()
	ca := orPanic(cluster.ClientTLS("")) // client.TLSFiles{CA: ".../ca.crt"}

	admin := orPanic(client.New(client.Config{Addresses: cluster.Addresses(), TLSFiles: ca, TokenFile: adminToken}))
	defer admin.Close()
	orPanic(admin.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "orders"}))
	token := orPanic(admin.CreateToken(ctx, &tapedeckv1.CreateTokenRequest{Principal: "shop"}))
	panicOn(admin.GrantPermission(ctx, &tapedeckv1.Rule{
		Principal: "shop", Permission: tapedeckv1.Permission_PERMISSION_PUBLISH, Resource: "orders",
	}))

	shop := orPanic(client.New(client.Config{Addresses: cluster.Addresses(), TLSFiles: ca, Token: token.GetSecret()}))
	defer shop.Close()
	producer := orPanic(shop.NewProducer(ctx, "orders"))
	defer func() { panicOn(producer.Close(ctx)) }()
	fmt.Println("published at offset", orPanic(producer.Publish(ctx, &client.Message{Payload: []byte("lamp")})).Offset)

	_, err := shop.Fetch(ctx, client.FetchRequest{Topic: "orders"})
	if denied, ok := errors.AsType[*client.Error](err); ok {
		fmt.Println("fetch:", denied.Code)
	}
	// Output:
	// published at offset 0
	// fetch: permission_denied
}

// orPanic and panicOn stand for an application's error handling.
func orPanic[T any](v T, err error) T {
	panicOn(err)
	return v
}

func panicOn(err error) {
	if err != nil {
		panic(err)
	}
}
