package apptest_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// An Example function has no testing.T, so the package comment shows TestShipping instead.
func TestPackageCommentShowsTestShipping(t *testing.T) {
	_, code, _ := strings.Cut(string(must(os.ReadFile("example_test.go"))), "\nfunc TestShipping")
	comment := strings.ReplaceAll(string(must(os.ReadFile("doc.go"))), "//\t", "")
	if code == "" || !strings.Contains(comment, code) {
		t.Error("doc.go does not match TestShipping")
	}
}

func TestShipping(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, c *apptest.Cluster) {
		var shipped sync.Map // survives application crashes, like a database
		c.CreateTopic("orders", 1, "ship")
		c.Go(func(ctx context.Context, cl *client.Client) error {
			s, err := cl.Subscribe(ctx, "orders/ship")
			if err != nil {
				return err
			}
			return s.Run(ctx, func(_ context.Context, m *client.Message) error {
				shipped.Store(string(m.Payload), true)
				return nil
			})
		})
		c.StartFaults(apptest.NodeCrash, apptest.LostAcks, apptest.AppCrash)
		for i := range 20 {
			c.Publish("orders", "", fmt.Sprint(i))
			time.Sleep(time.Second) // virtual time
		}
		c.AwaitAcked("orders/ship")
		for i := range 20 {
			if _, ok := shipped.Load(fmt.Sprint(i)); !ok {
				t.Errorf("order %d was not shipped", i)
			}
		}
	})
}
