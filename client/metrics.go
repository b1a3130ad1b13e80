package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// Metrics returns the Prometheus metrics of the node at an address taken from GetCluster, in the
// text format. It uses the client's TLS settings and credentials.
func (c *Client) Metrics(ctx context.Context, address string) (string, error) {
	base, _, err := baseURL(c.nodes.scheme + "://" + address)
	if err != nil {
		return "", err
	}
	cfg := c.cfg
	cfg.Addresses = []string{base}
	direct, err := newClientOf(cfg, c.nodes.cluster, c.nodes.configured)
	if err != nil {
		return "", err
	}
	defer direct.Close()
	ctx, cancel := context.WithTimeout(ctx, cfg.CallTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/metrics", nil)
	if err != nil {
		return "", err
	}
	if _, err := cfg.token.Refresh(ctx, ""); err != nil {
		return "", err
	}
	res, err := direct.nodes.seeds[0].endpoint.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusOK {
		return "", fmt.Errorf("GET %s: %s", req.URL.Redacted(), res.Status)
	}
	text, err := io.ReadAll(http.MaxBytesReader(nil, res.Body, maxResponseBytes))
	return string(text), err
}
