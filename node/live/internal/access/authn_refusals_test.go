package access

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"math/big"
	"strings"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestARefusalNamesItsCause(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	withHeader := func(header string) string {
		_, rest, _ := strings.Cut(f.sign(nil), ".")
		return base64.RawURLEncoding.EncodeToString([]byte(header)) + "." + rest
	}
	for cause, token := range map[string]string{
		"at most 16384":               f.sign(claims{"padding": strings.Repeat("x", maxOIDCTokenBytes)}),
		"not a signed JWT":            withHeader("{"),
		"not signed with RSA":         withHeader(`{"alg":"HS256"}`),
		"not among the issuer's keys": oidctest.SignIDToken(f.key, "other", oidc.EdDSA, "{}"),
		"invalid signature":           withHeader(`{"alg":"EdDSA","kid":"k","changed":true}`),
	} {
		_, err := f.verify(token)
		if err == nil || err.Code != model.Unauthenticated || !strings.Contains(err.Message, cause) {
			t.Errorf("got %v, want %q", err, cause)
		}
	}
}

func TestAKeyWhoseCertificateHasANegativeSerialNumber(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	template := &x509.Certificate{SerialNumber: big.NewInt(0x7a7b7c7d)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, f.key.Public(), f.key)
	if err != nil {
		t.Fatal(err)
	}
	certificate[bytes.Index(certificate, template.SerialNumber.Bytes())] |= 0x80
	chain := fmt.Sprintf(`{"x5c":[%q],`, base64.StdEncoding.EncodeToString(certificate))
	f.publish(strings.Replace(f.jwk, "{", chain, 1))
	f.expect(accepted, nil)
}
