package live

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
)

func TestHeadersAreLimitedAndCharged(t *testing.T) {
	h, _ := answering(&call.PublishResult{})
	n := startSmall(t, h)
	// status sends the headers twice on one connection. It returns 0 if the node closes that without a response.
	status := func(headers string) int {
		conn, err := net.Dial("tcp", n.cfg.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		responses := bufio.NewReader(conn)
		for _, sent := range []string{"", headers, headers} {
			_, _ = io.WriteString(conn, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n"+sent+"\r\n")
			res, err := http.ReadResponse(responses, nil)
			if err != nil {
				return 0
			}
			_ = res.Body.Close()
			if res.StatusCode != http.StatusOK {
				return res.StatusCode
			}
		}
		return http.StatusOK
	}
	long := func(size int) string { return "X: " + strings.Repeat("x", size) + "\r\n" }
	short := func(count int) string {
		var lines strings.Builder
		for i := range count {
			fmt.Fprintf(&lines, "%x:\r\n", i)
		}
		return lines.String()
	}
	want := func(name, headers string, code int) {
		t.Helper()
		if got := status(headers); got != code {
			t.Errorf("%s: got %d, want %d", name, got, code)
		}
	}
	want("above the limit", long(48<<10), http.StatusRequestHeaderFieldsTooLarge)
	want("within the limit", long(31<<10), http.StatusOK)
	want("many lines", short(4000), http.StatusOK)

	defer fill(n.control.Logins, 8<<20)()
	want("the largest token, without memory", long(16<<10), http.StatusOK)
	want("lines that arrive at once, without memory", short(400), http.StatusTooManyRequests)
	if got := status(short(4000)); got == http.StatusOK || got == http.StatusTooManyRequests {
		t.Errorf("many lines were parsed without memory: status %d", got)
	}
}
