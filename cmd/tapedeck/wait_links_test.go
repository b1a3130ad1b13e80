package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// If a third node leads every group, no leader notices a cut link between two followers.
// Stopping that leader would leave no quorum.
func TestClusterWaitFailsWhileANodeCannotReachAnother(t *testing.T) {
	t.Parallel()
	node := startTestCluster(t, 3, "").Nodes[0].URL()
	shell{t, node}.ok("", "cluster wait", "complete: 3 nodes")
	shell{t, reportCutLink(t, node, "n2", "n3")}.fails("cluster wait --no-direct --within 1s", "n2 cannot reach n3")
}

// reportCutLink returns the address of a proxy through which the node from reports the node to as unreachable.
func reportCutLink(t *testing.T, node, from, to string) string {
	t.Helper()
	target, err := url.Parse(node)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.StatusCode != http.StatusOK || !strings.HasSuffix(r.Request.URL.Path, "/GetCluster") {
			return nil
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}
		view := &tapedeckv1.GetClusterResponse{}
		if err := proto.Unmarshal(body, view); err != nil {
			return err
		}
		for _, n := range view.GetNodes() {
			if view.GetSelf() == from && n.GetId() == to {
				n.Reachable = false
			}
		}
		if body, err = proto.Marshal(view); err != nil {
			return err
		}
		r.Header.Set("Content-Length", strconv.Itoa(len(body)))
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		return nil
	}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	return server.URL
}
