package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// startNode runs serve or dev until the test ends, and returns the node's URL.
func startNode(t *testing.T, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	in, out := io.Pipe()
	var errs bytes.Buffer
	stopped := make(chan struct{})
	args = append(args, "--listen", "127.0.0.1:0", "--data", t.TempDir())
	go func() {
		defer close(stopped)
		run(ctx, args, &cli.Stdio{Out: out, Err: &errs})
		_ = out.Close()
	}()
	t.Cleanup(func() {
		cancel()
		<-stopped
	})
	line, err := bufio.NewReader(in).ReadString('\n')
	if err != nil {
		t.Fatal(errs.String())
	}
	return strings.TrimSpace(strings.TrimPrefix(line, "ready "))
}

func startDev(t *testing.T, flags ...string) string {
	t.Helper()
	return startNode(t, append([]string{"dev", "--nodes", "1"}, flags...)...)
}

func TestServeRefusesAReboundPage(t *testing.T) {
	t.Parallel()
	url := startNode(t, "serve", "--id", "n1", "--peers", "n1=127.0.0.1:1", "--bootstrap", "--pubsub",
		"--advertise", "advertised.test:7070", "--allowed-host", "allowed.test")
	shell{t, url}.ok("", "topic create t --replicas 1")
	status := func(host, request string) int {
		method, path, _ := strings.Cut(request, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = host + ":7070"
		if method != http.MethodGet { // as a browser does
			req.Header.Set("Origin", "http://"+req.Host)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		return resp.StatusCode
	}
	for _, request := range []string{"GET /v1/topics/t", "DELETE /v1/topics/t", "GET /metrics", "GET /console/",
		"GET /v1/projects/p/topics", "POST /tapedeck.v1.AdminService/ListTopics"} {
		if got := status("rebound.test", request); got != http.StatusForbidden {
			t.Errorf("%s of a rebound page has status %d", request, got)
		}
	}
	for _, host := range []string{"localhost", "127.0.0.1", "advertised.test", "allowed.test"} {
		if got := status(host, "GET /v1/topics/t"); got != http.StatusOK {
			t.Errorf("a request for %s has status %d", host, got)
		}
	}
}

// The commands are only parsed, so nothing listens beyond loopback.
func TestListeningBeyondLoopbackNeedsAChoice(t *testing.T) {
	const serve = "serve --id n1 --data d --peers n1=127.0.0.1:1 "
	for _, command := range []string{serve + "--listen", serve + "--kafka-listen", serve + "--pprof",
		"dev --listen", "dev --kafka-listen"} {
		parse := func(rest string) error {
			_, err := parsed(t, strings.Fields(command+" "+rest)...)
			return err
		}
		isPprof := strings.HasSuffix(command, "--pprof")
		for _, address := range []string{":7070", "0.0.0.0:7070", "[::]:7070", "192.0.2.1:7070"} {
			text := fmt.Sprint(parse(address))
			if !strings.Contains(text, "--disable-auth") || (!isPprof && !strings.Contains(text, "--admin-token-file")) {
				t.Errorf("%s %s: %s", command, address, text)
			}
		}
		accepted := []string{"127.0.0.1:7070", "[::1]:7070", "localhost:7070", ":7070 --disable-auth"}
		if strings.HasPrefix(command, serve) && !isPprof {
			accepted = append(accepted, ":7070 --admin-token-file admin.token")
		}
		for _, rest := range accepted {
			if err := parse(rest); err != nil {
				t.Errorf("%s %s: %v", command, rest, err)
			}
		}
	}
}
