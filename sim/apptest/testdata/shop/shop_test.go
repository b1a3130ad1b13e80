package shop

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim/apptest"
)

var bug = flag.String("bug", "", "the application's bug")

func TestShop(t *testing.T) {
	const orders = 20
	key := func(i int) string { return fmt.Sprint("customer-", i%5) }
	apptest.Run(t, apptest.Options{FaultInterval: time.Second / 2}, func(t *testing.T, c *apptest.Cluster) {
		s := New(*bug)
		c.CreateTopic("orders", 4, "shop")
		c.CreateTopic("shipments", 1, "warehouse")
		c.Go(s.Fulfill)
		c.Go(s.Ship)
		time.Sleep(time.Second) // without faults, each message now arrives alone and in order
		c.StartFaults()
		for i := range orders {
			c.Publish("orders", key(i), fmt.Sprint("order-", i))
			time.Sleep(200 * time.Millisecond)
			c.Publish("orders", "payment", fmt.Sprint("order-", i))
			time.Sleep(200 * time.Millisecond)
		}
		c.Heal()
		c.AwaitAcked("orders/shop")
		c.AwaitAcked("shipments/warehouse")

		s.mu.Lock()
		defer s.mu.Unlock()
		for i := range orders {
			switch id := fmt.Sprint("order-", i); {
			case s.Orders[id] != 1:
				t.Errorf("%s was counted %d times", id, s.Orders[id])
			case s.Charges[id] != 1:
				t.Errorf("%s was charged %d times", id, s.Charges[id])
			case !s.Shipped[id]:
				t.Errorf("%s was not shipped", id)
				c.Explain("shipments", "", id)
			case !s.Paid[id]:
				t.Errorf("the payment of %s was dropped", id)
				c.Explain("orders", "payment", id)
			default:
				continue
			}
			c.Explain("orders", key(i), fmt.Sprint("order-", i))
			return
		}
		if s.Revenue != orders*price {
			t.Errorf("the revenue is %d, want %d", s.Revenue, orders*price)
		}
	})
}
