package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime/pprof"
)

// ProfileFile returns the name of the CPU profile of a node or of the client.
func ProfileFile(prefix, process string) string { return prefix + "-" + process + ".pprof" }

// Profile records CPU profiles of the nodes and the client if the request asks for them.
func (n *Nodes) Profile(ctx context.Context, req *Request) (wait func() error) {
	if req.Profile == "" {
		return func() error { return nil }
	}
	var own bytes.Buffer
	err := pprof.StartCPUProfile(&own)
	done := make(chan error, 1)
	go func() {
		done <- Parallel(len(n.pprof), func(i int) error {
			seconds := max(1, int((req.Warmup + req.Duration).Seconds()))
			url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", n.pprof[i], seconds)
			body, err := download(ctx, url)
			if err != nil {
				return err
			}
			return os.WriteFile(ProfileFile(req.Profile, n.Cluster.Nodes[i].ID), body, 0o666)
		})
	}()
	return func() error {
		pprof.StopCPUProfile()
		return errors.Join(err, <-done, os.WriteFile(ProfileFile(req.Profile, "client"), own.Bytes(), 0o666))
	}
}

func download(ctx context.Context, url string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, resp.Status)
	}
	return body, errors.Join(err, resp.Body.Close())
}
