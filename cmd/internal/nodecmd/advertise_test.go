package nodecmd

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
)

func tcpAddress(text string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(text)) }

type listenerAt struct {
	net.Listener
	address string
}

func (l listenerAt) Addr() net.Addr { return tcpAddress(l.address) }

type connTo struct {
	net.Conn
	address string
}

func (c connTo) RemoteAddr() net.Addr { return tcpAddress(c.address) }
func (c connTo) Close() error         { return nil }

func TestWrongAdvertisedAddressIsLogged(t *testing.T) {
	const native, kafka, other, closed = "127.0.0.1:7070", "127.0.0.1:9092", "127.0.0.1:7071", "127.0.0.1:1"
	for _, c := range []struct {
		name, advertise, kafkaAdvertise string
		refusals                        int // before the address works
		want                            string
	}{
		{name: "defaults"},
		{name: "right", advertise: "localhost:7070", kafkaAdvertise: "localhost:9092"},
		{name: "forwarder starts late", advertise: "localhost:8080", refusals: advertiseAttempts - 1},
		{name: "closed", advertise: closed, refusals: advertiseAttempts,
			want: "--advertise is 127.0.0.1:1, which this node cannot reach (refused)"},
		{name: "closed for Kafka", kafkaAdvertise: closed, refusals: advertiseAttempts,
			want: "--kafka-advertise is " + closed},
		{name: "another node", advertise: other, want: "which is the address of node n2"},
		{name: "another node by name", advertise: "localhost:7071", want: "which leads to the address of node n2"},
		{name: "Kafka port", advertise: kafka, want: "--kafka-listen address"},
		{name: "native port", kafkaAdvertise: native, want: "--listen address"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cmd := &ServeCmd{ID: "n1", Peers: peerList{{ID: "n1", Address: native}, {ID: "n2", Address: other}},
					Advertise: c.advertise, KafkaAdvertise: c.kafkaAdvertise}
				dial := func(_ context.Context, _, address string) (net.Conn, error) {
					c.refusals--
					if c.refusals >= 0 {
						return nil, errors.New("refused")
					}
					return connTo{address: strings.Replace(address, "localhost", "127.0.0.1", 1)}, nil
				}
				var log strings.Builder
				for _, a := range cmd.advertisements(listenerAt{address: native}, listenerAt{address: kafka}) {
					a.check(t.Context(), dial, slog.New(slog.NewTextHandler(&log, nil)))
				}
				if got := log.String(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
