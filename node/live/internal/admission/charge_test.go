package admission

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

type deadlineRecorder struct {
	http.ResponseWriter
	deadline time.Time
}

func (d *deadlineRecorder) SetReadDeadline(t time.Time) error {
	d.deadline = t
	return nil
}

func TestRequestStreamHasDeadlineOnlyWithinMessages(t *testing.T) {
	c, w := New(Budgets{RequestBytes: 1 << 20}), &deadlineRecorder{}
	c.LimitBodies(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		readByte := func() error {
			_, err := r.Body.Read(make([]byte, 1))
			if w.deadline.IsZero() {
				t.Error("an incomplete message has no deadline")
			}
			return err
		}
		charge := c.NewCharge(r.Context())
		for range 2 {
			if err := charge.ReceiveNext(readByte); err != nil || !w.deadline.IsZero() {
				t.Errorf("after a message: error %v, deadline %v", err, w.deadline)
			}
		}
	})).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", strings.NewReader("abc")))
}
