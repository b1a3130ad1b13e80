// Package mailer has workers that use only fakes in memory, so only tapedeck-sim test can kill them at work.
package mailer

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

var worker = flag.String("worker", "correct", "correct, release-on-error or seen-first")

// fakeService runs a handler in the caller's goroutine.
type fakeService struct{ http.Handler }

func (f fakeService) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f.ServeHTTP(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// mailer outlives its processes, and so does its mutex.
type mailer struct {
	web     *http.Client
	mu      sync.Mutex
	claimed map[string]bool
}

func (m *mailer) send(ctx context.Context, id string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://mail/"+id, nil)
	if err != nil {
		return err
	}
	response, err := m.web.Do(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func (m *mailer) handle(ctx context.Context, message *client.Message) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	id := string(message.Payload)
	if m.claimed[id] {
		return nil
	}
	m.claimed[id] = *worker != "correct"
	err := m.send(ctx, id)
	m.claimed[id] = err == nil || *worker == "seen-first"
	return err
}

func TestMailer(t *testing.T) {
	const orders = 30
	apptest.Run(t, apptest.Options{}, func(t *testing.T, c *apptest.Cluster) {
		var mails sync.Map
		service := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			time.Sleep(300 * time.Millisecond)
			mails.Store(r.URL.Path, true)
		})
		m := &mailer{web: &http.Client{Transport: fakeService{service}}, claimed: map[string]bool{}}
		c.CreateTopic("orders", 1, "mail")
		c.Go(func(ctx context.Context, cl *client.Client) error {
			s, err := cl.Subscribe(ctx, "orders/mail")
			if err != nil {
				return err
			}
			return s.Run(ctx, m.handle)
		})
		c.StartFaults(apptest.CrashAfterDelivery)
		for i := range orders {
			c.Publish("orders", "", fmt.Sprint(i))
			time.Sleep(500 * time.Millisecond)
		}
		c.AwaitAcked("orders/mail")
		for i := range orders {
			if _, ok := mails.Load(fmt.Sprint("/", i)); !ok {
				t.Fatalf("order %d got no mail", i)
			}
		}
	})
}
