package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/tapedeck/tapedeck/core/model"
)

// maxErrorBodyBytes is more than any error of a node takes.
const maxErrorBodyBytes = 256 << 10

// proxyFilter turns the responses of a proxy, and incomplete error responses, into errors. Connect would derive a
// code from their HTTP status and report it as the node's. A 404 would then say that the node lacks the procedure.
type proxyFilter struct{ next connecthttp.HTTPClient }

// Do implements connecthttp.HTTPClient.
func (f proxyFilter) Do(req *http.Request) (*http.Response, error) {
	res, err := f.next.Do(req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode == http.StatusOK {
		if !strings.HasPrefix(res.Header.Get("Content-Type"), req.Header.Get("Content-Type")) {
			_ = res.Body.Close()
			return nil, proxyError(req.URL.Host, res.StatusCode)
		}
		return res, nil
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxErrorBodyBytes))
	_ = res.Body.Close()
	if err != nil {
		return nil, err
	}
	// A node that has no cluster yet does not send the header.
	isFromNode := res.Header.Get(model.ClusterIDHeader) != "" || isConnectError(body)
	if !isFromNode {
		return nil, proxyError(req.URL.Host, res.StatusCode)
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, nil
}

func isConnectError(body []byte) bool {
	var wire struct {
		Code connect.Code `json:"code"`
	}
	return json.Unmarshal(body, &wire) == nil && wire.Code != 0
}

// proxyError classifies an HTTP status that no node has sent.
func proxyError(host string, status int) *Error {
	e := &Error{fromProxy: true, Message: fmt.Sprintf("HTTP %d %s from a proxy or another server at %s, not from a node",
		status, http.StatusText(status), host)}
	switch status {
	case http.StatusUnauthorized:
		e.Code = connect.CodeUnauthenticated
	case http.StatusForbidden:
		e.Code = connect.CodePermissionDenied
	case http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong, http.StatusRequestHeaderFieldsTooLarge:
		e.Code = connect.CodeInvalidArgument
		e.Message += "; raise its size limit, or send smaller requests"
	default:
		// The request may have reached a node: nginx responds with 404 if its page for a 502 is missing.
		e.Code = connect.CodeUnavailable
	}
	return e
}
