//go:build integration

package guides

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

type fakeService struct{ http.Handler }

func (f fakeService) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f.ServeHTTP(w, r)
	return w.Result(), nil
}

// A fake that runs in the goroutine of its caller works without Cluster.Serve.
func TestIntegrationFakeHTTPService(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, c *apptest.Cluster) {
		var charged sync.Map
		bank := &http.Client{Transport: fakeService{http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			time.Sleep(100 * time.Millisecond)
			charged.Store(string(must(io.ReadAll(r.Body))), true)
		})}}
		c.CreateTopic("payments", 1, "billing")
		c.Go(func(ctx context.Context, cl *client.Client) error {
			s, err := cl.Subscribe(ctx, "payments/billing")
			if err != nil {
				return err
			}
			return s.Run(ctx, func(ctx context.Context, m *client.Message) error {
				response, err := bank.Do(must(http.NewRequestWithContext(ctx, http.MethodPost,
					"http://bank.invalid/charges", bytes.NewReader(m.Payload))))
				if err != nil {
					return err
				}
				return response.Body.Close()
			})
		})
		c.StartFaults()
		for i := range 10 {
			c.Publish("payments", "", fmt.Sprint(i))
			time.Sleep(time.Second)
		}
		c.AwaitAcked("payments/billing")
		for i := range 10 {
			if _, ok := charged.Load(fmt.Sprint(i)); !ok {
				t.Errorf("payment %d was not charged", i)
			}
		}
	})
}
