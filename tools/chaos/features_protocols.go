package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// startPubSub publishes, pulls and acknowledges with Google's REST API, each time at a random node.
func (l *featureLoads) startPubSub(ctx context.Context, f *flow) error {
	web := &http.Client{Transport: l.cluster.Security.Transport(&http.Transport{}), Timeout: 10 * time.Second}
	call := func(ctx context.Context, method, path string, request map[string]any, response any) error {
		body, err := json.Marshal(request)
		if err != nil {
			return err
		}
		url := "http://" + l.cluster.Nodes[rand.IntN(len(l.cluster.Nodes))].Address + "/v1/projects/p/" + path
		req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		res, err := web.Do(req)
		if err != nil {
			return err
		}
		defer func() { _ = res.Body.Close() }()
		if res.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", path, res.Status)
		}
		return json.NewDecoder(res.Body).Decode(response)
	}
	f.send = func(ctx context.Context, numbers []int) error {
		var messages []map[string][]byte
		for _, n := range numbers {
			messages = append(messages, map[string][]byte{"data": message(n).Payload})
		}
		return retry(ctx, func() error {
			return call(ctx, http.MethodPost, "topics/orders:publish", map[string]any{"messages": messages}, new(any))
		})
	}
	go func() {
		for harness.Sleep(ctx, batchPause/4) { // after a failure, the messages are delivered again
			var pulled struct {
				ReceivedMessages []struct {
					AckID   string
					Message struct{ Data []byte }
				}
			}
			if call(ctx, http.MethodPost, "subscriptions/billing:pull", map[string]any{"maxMessages": 100}, &pulled) != nil {
				continue
			}
			var ids []string
			for _, m := range pulled.ReceivedMessages {
				f.receive(m.Message.Data)
				ids = append(ids, m.AckID)
			}
			if len(ids) > 0 {
				_ = call(ctx, http.MethodPost, "subscriptions/billing:acknowledge", map[string]any{"ackIds": ids}, new(any))
			}
		}
	}()
	return errors.Join(call(ctx, http.MethodPut, "topics/orders", map[string]any{}, new(any)),
		call(ctx, http.MethodPut, "subscriptions/billing", map[string]any{"topic": "projects/p/topics/orders"}, new(any)))
}

// kcat returns a function that makes kcat commands. Their settings, which include the token, are in a file.
func (l *featureLoads) kcat(ctx context.Context) (func(ctx context.Context, args ...string) *exec.Cmd, error) {
	settings := "bootstrap.servers=" + strings.Join(l.kafkaBrokers, ",") + "\n"
	if cfg := l.cluster.Security.LoadConfig(); cfg.TokenSource != nil {
		token, err := cfg.TokenSource(ctx)
		if err != nil {
			return nil, err
		}
		settings += "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=load\nsasl.password=" + token +
			"\nssl.ca.location=" + cfg.TLSFiles.CA + "\n"
	}
	file := filepath.Join(l.stage.Dir, "kcat.conf")
	return func(ctx context.Context, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "kcat", append([]string{"-F", file}, args...)...)
		cmd.SysProcAttr = harness.ChildAttributes()
		return cmd
	}, os.WriteFile(file, []byte(settings), 0o600)
}

// startKafka runs an idempotent producer for each batch, and a group whose only member is replaced now and then.
func (l *featureLoads) startKafka(ctx context.Context, f *flow) error {
	kcat, err := l.kcat(ctx)
	if err == nil {
		err = l.createTopic(ctx, f.name, nil)
	}
	if err == nil && l.cluster.Security != nil {
		err = l.cluster.CLI().RunAll(ctx, "acl grant load consume group:chaos")
	}
	if err != nil {
		return err
	}
	f.send = func(ctx context.Context, numbers []int) error {
		var lines []byte
		for _, n := range numbers {
			lines = fmt.Appendf(lines, "%d:%d\n", n, n)
		}
		return retry(ctx, func() error {
			cmd := kcat(ctx, "-P", "-t", f.name, "-K:", "-X", "enable.idempotence=true", "-X", "message.timeout.ms=20000")
			cmd.Stdin = bytes.NewReader(lines)
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("kcat: %w: %s", err, out)
			}
			return nil
		})
	}
	go func() {
		for harness.Sleep(ctx, batchPause) {
			// A member ends by count. After a signal, kcat commits a message that it has not printed.
			cmd := kcat(ctx, "-G", "chaos", "-c", "500", "-u", "-E", "-X", "auto.offset.reset=earliest",
				"-X", "session.timeout.ms=6000", f.name)
			if out, err := cmd.StdoutPipe(); err == nil && cmd.Start() == nil {
				for lines := bufio.NewScanner(out); lines.Scan(); {
					f.receive(lines.Bytes())
				}
				_ = cmd.Wait() // the next member continues from the committed offsets
			}
		}
	}()
	return nil
}
