package simtest_test

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim/simtest"
)

func TestARedrivePassesTheCheck(t *testing.T) {
	for _, argument := range []string{"", "only_failed=true", "to=orders"} {
		c := simtest.Start(t, 1, "topic=orders")
		c.CreateTopic("dead")
		c.Subscribe("orders/mail", "attempts=1", "dead=dead")
		if err := c.Publish("orders", "ann", "lamp"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Pull("orders/mail", "m1"); err != nil {
			t.Fatal(err)
		}
		c.Advance(time.Minute) // the member's session expires, which uses the attempt
		c.Do("redrive dead/0 " + argument)
		if got, err := c.Pull("orders/mail", "m2"); err != nil || len(got) != 1 {
			t.Fatalf("got %v, %v", got, err)
		}
		c.Check()
	}
}
