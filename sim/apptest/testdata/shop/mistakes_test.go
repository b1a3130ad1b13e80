package shop

import (
	"context"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

var mistake = flag.String("mistake", "", "what TestMistake does wrong")

// TestMistake gives tapedeck-sim test each kind of outcome to report.
func TestMistake(t *testing.T) {
	switch *mistake {
	case "":
		t.Skip("pass -mistake")
	case "setup":
		t.Fatal("cannot set up")
	}
	apptest.Run(t, apptest.Options{Nodes: 1, Timeout: time.Minute}, func(t *testing.T, c *apptest.Cluster) {
		c.CreateTopic("jobs", 1, "unread")
		time.Sleep(5 * time.Second)
		switch *mistake {
		case "idle":
			c.StartFaults(apptest.LostAcks)
		case "skip":
			t.Skip("skipped inside")
		case "local-time":
			if zone, offset := time.Now().Zone(); offset != 0 {
				t.Errorf("the time zone is %s", zone)
			}
		case "spin":
			spin()
		case "panic":
			c.Publish("jobs", "", "job")
			c.StartFaults(apptest.LostAcks)
			time.Sleep(5 * time.Second)
			go panic("a planted panic")
			time.Sleep(time.Second)
		case "stuck":
			c.Publish("jobs", "", "job")
			c.AwaitAcked("jobs/unread")
		case "deaf":
			c.Go(func(context.Context, *client.Client) error { select {} })
		case "process", "process-fails":
			time.Sleep(time.Duration(os.Getpid()) * time.Nanosecond)
			if c.Publish("jobs", "", "job"); *mistake == "process-fails" {
				t.Error("it failed")
			}
		}
	})
}

// If it were inlined, a stack trace would sometimes show only its caller.
//
//go:noinline
func spin() {
	for n := 1; n != 0; n |= 1 {
	}
}
