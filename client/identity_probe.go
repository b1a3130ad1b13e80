package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	probeTimeout   = 16 * time.Second
	maxReportBytes = 1 << 20
)

// probe asks the node for its identity and returns an error unless it may get requests.
func (e *identityEndpoint) probe(ctx context.Context, via *http.Client) error {
	status, r, err := e.requestReport(ctx, via)
	if err != nil {
		return err
	}
	if r.id == "" && (status == http.StatusTooManyRequests || status >= http.StatusBadGateway) {
		return e.record(r, &identityError{Message: fmt.Sprintf("%s is unavailable (HTTP %d)", e.host, status)})
	}
	refusal := e.cluster.admit(e.host, e.configured, r)
	e.cluster.noteRecovery(r.header)
	return e.record(r, refusal)
}

func (e *identityEndpoint) requestReport(ctx context.Context, via *http.Client) (status int, r report, err error) {
	body, err := proto.Marshal(&tapedeckv1.GetClusterRequest{IdentityOnly: true})
	if err != nil {
		return 0, r, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost,
		e.base+tapedeckv1connect.AdminServiceGetClusterProcedure, bytes.NewReader(body))
	if err != nil {
		return 0, r, err
	}
	req.Header = e.Header()
	req.Header.Set("Content-Type", "application/proto")
	req.Header.Set("Connect-Protocol-Version", "1")
	req.Header.Set("Connect-Timeout-Ms", strconv.FormatInt(probeTimeout.Milliseconds(), 10))
	res, err := via.Do(req)
	if err != nil {
		return 0, r, err
	}
	defer func() { _ = res.Body.Close() }()
	if body, err = io.ReadAll(http.MaxBytesReader(nil, res.Body, maxReportBytes)); err != nil {
		return 0, r, err
	}
	r.header = res.Header
	r.id = res.Header.Get(model.ClusterIDHeader)
	var view tapedeckv1.GetClusterResponse
	if r.opaque = res.StatusCode != http.StatusOK || proto.Unmarshal(body, &view) != nil; !r.opaque {
		r.id = cmp.Or(view.GetClusterId(), r.id)
	}
	return res.StatusCode, r, nil
}

// singleConn is an http.RoundTripper that leaves its connection open for another user.
type singleConn struct {
	conn    net.Conn
	closing bool // the server closes the connection after its response
}

// RoundTrip implements http.RoundTripper.
func (s *singleConn) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := req.Write(s.conn); err != nil {
		return nil, err
	}
	res, err := http.ReadResponse(bufio.NewReader(io.LimitReader(s.conn, 2*maxReportBytes)), req)
	s.closing = err == nil && res.Close
	return res, err
}
