package clientcmd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"syscall"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// kafkaProbeTimeout bounds the check of all addresses. It delays only a command that has failed.
const kafkaProbeTimeout = 2 * time.Second

// apiVersionsRequest is version 0 of Kafka's ApiVersions, which a broker answers without authentication.
var apiVersionsRequest = []byte{
	0, 0, 0, 10, // size
	0, 18, 0, 0, // key and version
	't', 'a', 'p', 'e', // correlation ID
	0, 0, // empty client ID
}

// wasCutOff reports whether a server has closed the connection without a response, as a Kafka listener does to HTTP.
func wasCutOff(e *client.Error) bool {
	return errors.Is(e, io.EOF) || errors.Is(e, io.ErrUnexpectedEOF) || errors.Is(e, syscall.ECONNRESET) ||
		strings.HasSuffix(e.Message, "EOF") || strings.HasSuffix(e.Message, syscall.ECONNRESET.Error())
}

var errKafkaPort = errors.New("is a port for Kafka clients")

// explainKafkaPort returns errKafkaPort if a call has failed because all addresses of --server are Kafka
// listeners, and otherwise nil.
func (f *Flags) explainKafkaPort(failure error) error {
	if e, ok := errors.AsType[*client.Error](failure); !ok || !wasCutOff(e) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), kafkaProbeTimeout)
	defer cancel()
	cfg := f.withTLS(client.Config{Addresses: f.Server})
	for _, address := range cfg.Addresses {
		// A plaintext listener cuts off a TLS handshake too.
		plaintext := strings.Replace(address, "https://", "http://", 1)
		if !speaksKafka(ctx, cfg, address) && !speaksKafka(ctx, client.Config{}, plaintext) {
			return nil
		}
	}
	subject := strings.Join(f.Server, ", ")
	if len(f.Server) > 1 {
		subject = "each of " + subject
	}
	return fmt.Errorf("--server: %s %w\n  use the node's --listen address, whose default port is 7070",
		subject, errKafkaPort)
}

// portChecked is a viewer for a command that would otherwise poll a Kafka port until its time is over.
type portChecked struct {
	client *client.Client
	flags  *Flags
}

// GetCluster implements clusterViewer.
func (v portChecked) GetCluster(ctx context.Context) (*tapedeckv1.GetClusterResponse, error) {
	view, err := v.client.GetCluster(ctx)
	return view, cmp.Or(v.flags.explainKafkaPort(err), err)
}

func speaksKafka(ctx context.Context, cfg client.Config, address string) bool {
	dial := new(net.Dialer).DialContext
	if u, err := url.Parse(address); err == nil && u.Host != "" {
		address = u.Host
		if u.Scheme == "https" && cfg.TLS == nil {
			cfg.TLS = &tls.Config{}
		}
	}
	if cfg.TLS != nil {
		var err error
		dial, err = tlsnet.DialClient(dial, cfg.TLS, cfg.TLSFiles)
		if err != nil {
			return false
		}
	}
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Write(apiVersionsRequest); err != nil {
		return false
	}
	var response [8]byte // size and correlation ID
	_, err = io.ReadFull(conn, response[:])
	return err == nil && bytes.Equal(response[4:], apiVersionsRequest[8:12])
}
