package harness

import (
	"bytes"
	"io"
	"net"
	"regexp"
	"sync"
	"sync/atomic"
	"time"
)

var requestLine = regexp.MustCompile(`^(GET|HEAD|PUT|DELETE) /\S* HTTP/1\.1\r\n`)

// Proxy delays the HTTP/1.1 requests to a server. It forwards TCP streams, which the kernel
// can splice, so that it takes little CPU time from a benchmark.
type Proxy struct {
	net.Listener
	target   string
	delay    time.Duration
	rate     int64        // bytes per second for all responses together; 0: unlimited
	DataGets atomic.Int64 // GET requests for data objects and pages

	mu       sync.Mutex
	linkFree time.Time
}

func (s *Stage) StartProxy(target string, delay time.Duration, rate int64) (*Proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s.Defer(func() { _ = l.Close() })
	p := &Proxy{Listener: l, target: target, delay: delay, rate: rate}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go p.forwardRequests(conn)
		}
	}()
	return p, nil
}

func (p *Proxy) forwardRequests(client net.Conn) {
	server, err := net.Dial("tcp", p.target)
	if err != nil {
		_ = client.Close()
		return
	}
	defer func() { _ = server.Close() }()
	go p.forwardResponses(client, server)
	buf := make([]byte, 64<<10)
	for {
		n, err := client.Read(buf)
		if err != nil {
			return
		}
		// Go's client does not pipeline, so each request starts a read.
		if line := requestLine.Find(buf[:n]); line != nil {
			if bytes.HasPrefix(line, []byte("GET")) && bytes.Contains(line, []byte("/data/")) {
				p.DataGets.Add(1)
			}
			time.Sleep(p.delay)
		}
		if _, err := server.Write(buf[:n]); err != nil {
			return
		}
	}
}

func (p *Proxy) forwardResponses(client, server net.Conn) {
	const chunk = 512 << 10
	defer func() { _ = client.Close() }()
	for {
		if _, err := io.CopyN(client, server, chunk); err != nil {
			return
		}
		p.pace(chunk)
	}
}

// pace waits until the link is free, and occupies it for the given bytes.
func (p *Proxy) pace(bytes int) {
	if p.rate == 0 {
		return
	}
	p.mu.Lock()
	wait := max(time.Until(p.linkFree), 0)
	p.linkFree = time.Now().Add(wait + time.Duration(bytes)*time.Second/time.Duration(p.rate))
	p.mu.Unlock()
	time.Sleep(wait)
}
