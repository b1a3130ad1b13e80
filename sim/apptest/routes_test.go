package apptest

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
)

func TestARequestToARouteCountsForItsClient(t *testing.T) {
	publish := func(ctx context.Context, cfg client.Config) error {
		web := &http.Client{Transport: &http.Transport{DialContext: cfg.Dial, DisableKeepAlives: true}}
		url := "http://" + cfg.Addresses[0] + "/v1/projects/_/topics/in:publish"
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url,
			strings.NewReader(`{"messages":[{"data":"bGFtcA=="}]}`))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		res, err := web.Do(req)
		if err != nil {
			return err
		}
		<-ctx.Done()
		return res.Body.Close()
	}
	c := replayFaults(t, "", Options{Nodes: 1, Pubsub: true}, func(c *Cluster) {
		c.CreateTopic("in", 1)
		c.GoWithConfig(publish)
		time.Sleep(time.Second)
		c.Explain("in", "", "lamp")
	})
	if story := c.tell(c.explained[0]); !strings.Contains(story, "published by client1") {
		t.Errorf("the client is not named in the %s", story)
	}
}
