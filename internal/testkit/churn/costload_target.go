package churn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

const costRetryPause = 20 * time.Millisecond

// CostTarget is the node under load.
type CostTarget struct {
	Address, Kafka string
	Dial           func(ctx context.Context, network, address string) (net.Conn, error)
	Token          string // may publish, consume and manage everything
	DeniedToken    string // has no rules
	Replicas       int

	once   sync.Once
	client *http.Client
}

func (t *CostTarget) httpClient() *http.Client {
	t.once.Do(func() { t.client = &http.Client{Transport: &http.Transport{DialContext: t.Dial}} })
	return t.client
}

// Close closes idle connections.
func (t *CostTarget) Close() { t.httpClient().CloseIdleConnections() }

// post sends JSON, and returns up to 1 MiB of the response.
func (t *CostTarget) post(ctx context.Context, token, path, body string) (status int, text []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+t.Address+path, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token}}
	res, err := t.httpClient().Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = res.Body.Close() }()
	text, err = io.ReadAll(io.LimitReader(res.Body, 1<<20))
	if err == nil {
		_, err = io.Copy(io.Discard, res.Body)
	}
	return res.StatusCode, text, err
}

// call repeats an RPC while the node throttles it. It decodes the response unless that is nil.
func (t *CostTarget) call(ctx context.Context, procedure string, response any, format string, args ...any) error {
	for {
		status, text, err := t.post(ctx, t.Token, "/"+procedure, fmt.Sprintf(format, args...))
		switch {
		case err != nil:
			return err
		case status == http.StatusTooManyRequests, status == http.StatusServiceUnavailable:
			time.Sleep(costRetryPause)
		case status != http.StatusOK:
			return fmt.Errorf("%s: %.300s", procedure, text)
		case response == nil:
			return nil
		default:
			return json.Unmarshal(text, response)
		}
	}
}

// withKafka calls use with a connection that has logged in.
func (t *CostTarget) withKafka(ctx context.Context, token string, use func(*kafkatest.Conn) error) error {
	socket, err := t.Dial(ctx, "tcp", t.Kafka)
	if err != nil {
		return err
	}
	defer func() { _ = socket.Close() }()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	conn := &kafkatest.Conn{Conn: socket}
	login, err := conn.Login("PLAIN", token)
	if err != nil {
		return err
	}
	if login.ErrorCode != 0 {
		return fmt.Errorf("log in: error code %d", login.ErrorCode)
	}
	return use(conn)
}

// together runs count calls of f at once, and returns one of their errors.
func together(count int, f func(i int) error) error {
	errs := make([]error, count)
	var running sync.WaitGroup
	for i := range count {
		running.Go(func() { errs[i] = f(i) })
	}
	running.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// await polls done until it reports true or fails.
func await(ctx context.Context, what string, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.New("timed out waiting until " + what)
		case <-time.After(costRetryPause):
		}
	}
}
