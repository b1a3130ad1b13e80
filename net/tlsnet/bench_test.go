//go:build unix

package tlsnet_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"testing"

	"github.com/tapedeck/tapedeck/net/tlsnet"
)

func cpuNanoseconds() int64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return u.Utime.Nano() + u.Stime.Nano()
}

// BenchmarkTransfer reports the CPU time that both ends spend on vectored writes over loopback.
func BenchmarkTransfer(b *testing.B) {
	node, files := newNode(must(tlsnet.OpenAuthority(b.TempDir())), "n1")
	stock := &tls.Config{
		Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(files.Cert, files.Key))}, RootCAs: x509.NewCertPool(),
	}
	stock.RootCAs.AppendCertsFromPEM([]byte(read(files.CA)))
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { _ = l.Close() }()
	for _, partKiB := range []int{1, 256} {
		run := func(name string, l net.Listener, dial tlsnet.DialFunc) {
			b.Run(fmt.Sprintf("%dKiB/%s", partKiB, name), func(b *testing.B) {
				transfer(b, must(connectTo(b, l, l.Addr().String(), dial)), partKiB<<10)
			})
		}
		run("plaintext", l, tcp)
		run("tls.Conn", tls.NewListener(l, stock), (&tls.Dialer{Config: stock}).DialContext)
		run("tlsnet", node.Listen(l), node.DialPeer(tcp, "n1", tlsnet.HTTP1))
	}
}

func transfer(b *testing.B, k link, partBytes int) {
	sent, received := make([]byte, 1<<20), make([]byte, 1<<20)
	go func() {
		for err := error(nil); err == nil; {
			parts := net.Buffers(slices.Collect(slices.Chunk(sent, partBytes)))
			if conn, ok := k.client.(*tlsnet.Conn); ok {
				err = conn.WriteBuffers(parts)
			} else {
				_, err = parts.WriteTo(k.client)
			}
		}
	}()
	before := cpuNanoseconds()
	for b.Loop() {
		must(io.ReadFull(k.server, received))
	}
	b.ReportMetric(float64(cpuNanoseconds()-before)/float64(b.N<<10), "cpu-ns/KiB")
}
