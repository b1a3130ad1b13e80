package client

import (
	"context"
	"io"
	"net/http"

	"connectrpc.com/connect/v2/connecthttp"
)

// progressBytes limits a read. A chunked body returns only when the buffer is full or the chunk has ended.
const progressBytes = 16 << 10

type progressKey struct{}

// withProgress returns a context whose requests call onData whenever a part of their response has been read.
func withProgress(ctx context.Context, onData func()) context.Context {
	return context.WithValue(ctx, progressKey{}, onData)
}

// progressReporter makes the calls that withProgress asks for.
type progressReporter struct{ next connecthttp.HTTPClient }

// Do implements connecthttp.HTTPClient.
func (p progressReporter) Do(req *http.Request) (*http.Response, error) {
	res, err := p.next.Do(req)
	if onData, ok := req.Context().Value(progressKey{}).(func()); ok && err == nil {
		res.Body = progressBody{res.Body, onData}
	}
	return res, err
}

type progressBody struct {
	io.ReadCloser
	onData func()
}

// Read implements io.Reader.
func (b progressBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p[:min(len(p), progressBytes)])
	if n > 0 {
		b.onData()
	}
	return n, err
}
