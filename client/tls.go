package client

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// TLSFiles names PEM files: CA for the authorities to trust instead of the system's, and Cert and
// Key for a client certificate.
type TLSFiles = tlsnet.Files

func (cfg Config) usesTLS() bool { return cfg.TLS != nil || cfg.TLSFiles != TLSFiles{} }

// applyTLS makes the default HTTP client follow the TLS settings, if there are any.
func (cfg Config) applyTLS(client *http.Client) (err error) {
	if !cfg.usesTLS() {
		return nil
	}
	transport, ok := client.Transport.(*http.Transport)
	if !ok || cfg.HTTP != nil {
		return errors.New("both Config.HTTP and TLS settings are set: configure TLS in the HTTP client's transport")
	}
	if transport.DialTLSContext, err = tlsnet.DialClient(transport.DialContext, cfg.TLS, cfg.TLSFiles); err != nil {
		return &Error{Code: connect.CodeInvalidArgument, Field: "TLSFiles", Message: "TLS: " + err.Error(), cause: err}
	}
	if cfg.TLS != nil { // its callbacks run during the handshake
		transport.DialTLSContext = dialUser("Config.TLS", transport.DialTLSContext)
	}
	return nil
}

// seedURL is baseURL for a configured address. With TLS settings, it is never an http URL.
func (cfg Config) seedURL(address string) (base, scheme string, err error) {
	base, scheme, err = baseURL(address)
	switch {
	case err != nil || !cfg.usesTLS() || scheme == "https":
		return base, scheme, err
	case strings.Contains(address, "://"):
		return "", "", fmt.Errorf("address %q is plaintext, but TLS is configured; use https://", address)
	}
	return baseURL("https://" + address)
}

// classifyTLS recognizes a rejected client certificate, which TLS 1.3 reports only at the first read.
func (e *Error) classifyTLS() {
	if tlsnet.Rejected(e.cause) {
		e.Code, e.Reason = connect.CodeUnavailable, ReasonNotSent
	}
}
