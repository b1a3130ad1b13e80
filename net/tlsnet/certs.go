package tlsnet

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file is a small certificate authority that lives in a directory:
//
//	ca.crt, ca.key                      the authority
//	node-ID.crt, node-ID.key            one pair per node
//	client-NAME.crt, client-NAME.key    one pair per client
//
// Keys are ECDSA P-256 and readable only by their owner. Each file is replaced atomically, and
// the authority's files are never replaced.

const (
	authorityLifetime = 10 * 365 * 24 * time.Hour
	// backdate makes a new certificate valid on machines whose clocks are behind.
	backdate = 5 * time.Minute
)

var (
	hostName   = regexp.MustCompile(`^(\*\.)?[\w-]{1,63}(\.[\w-]{1,63})*$`)
	clientName = regexp.MustCompile(`^\w[\w.@+-]{0,63}$`)
)

// Authority issues certificates.
type Authority struct {
	dir  string
	pair tls.Certificate
}

func files(dir, name string) Files {
	base := filepath.Join(dir, name)
	return Files{CA: filepath.Join(dir, "ca.crt"), Cert: base + ".crt", Key: base + ".key"}
}

// NodeFiles returns the names of a node's files in dir.
func NodeFiles(dir string, id model.NodeID) Files { return files(dir, "node-"+string(id)) }

// ClientFiles returns the names of a client's files in dir.
func ClientFiles(dir, name string) Files { return files(dir, "client-"+name) }

// OpenAuthority returns the authority in dir. It creates one if dir has neither of its files.
func OpenAuthority(dir string) (*Authority, error) {
	f := files(dir, "ca")
	_, certErr := os.Lstat(f.Cert)
	_, keyErr := os.Lstat(f.Key)
	if errors.Is(certErr, fs.ErrNotExist) && errors.Is(keyErr, fs.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, err
		}
		// The name is unique so that two authorities in one bundle can be told apart.
		self := &x509.Certificate{
			Subject: pkix.Name{CommonName: "Tapedeck CA " + rand.Text()[:8]}, NotAfter: time.Now().Add(authorityLifetime),
			IsCA: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
		}
		// Link fails if another process has created an authority meanwhile.
		if err := generate(f, self, tls.Certificate{}, os.Link); err != nil {
			return nil, err
		}
	}
	pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, fmt.Errorf("load the certificate authority from %s and %s: %w", f.Cert, f.Key, err)
	}
	if !pair.Leaf.IsCA {
		return nil, fmt.Errorf("%s is not a certificate authority", f.Cert)
	}
	return &Authority{dir, pair}, nil
}

// ValidateNode checks the arguments of IssueNode.
func ValidateNode(id model.NodeID, hosts []string) error {
	if err := model.ValidateName("node", string(id)); err != nil {
		return errors.New(err.Message)
	}
	for _, host := range hosts {
		if net.ParseIP(host) == nil && !hostName.MatchString(host) {
			return fmt.Errorf("%q is not an IP address or an ASCII host name", host)
		}
	}
	return nil
}

// ValidateClient checks the name for IssueClient.
func ValidateClient(name string) error {
	if !clientName.MatchString(name) {
		return fmt.Errorf("client name %q must be 1 to 64 of A-Z a-z 0-9 _ . @ + - and start with a letter or digit", name)
	}
	return nil
}

// IssueNode writes a new key and certificate for a node that clients reach at the given hosts or on
// loopback. If hosts is empty, it keeps those of the certificate that it replaces.
func (a *Authority) IssueNode(id model.NodeID, hosts []string, lifetime time.Duration) (Files, error) {
	f := NodeFiles(a.dir, id)
	if err := ValidateNode(id, hosts); err != nil {
		return f, err
	}
	if len(hosts) == 0 {
		hosts = CertificateHosts(f.Cert)
	}
	cert := &x509.Certificate{
		Subject: pkix.Name{CommonName: fmt.Sprintf("%.64s", id)}, URIs: []*url.URL{NodeURI(id)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	hosts = slices.Concat(hosts, []string{"localhost", "127.0.0.1", "::1"})
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		if ip := net.ParseIP(host); ip != nil {
			cert.IPAddresses = append(cert.IPAddresses, ip)
		} else {
			cert.DNSNames = append(cert.DNSNames, host)
		}
	}
	return f, a.issue(f, cert, lifetime)
}

// CertificateHosts returns the host names and IP addresses in a certificate file, or nil if it cannot be read.
func CertificateHosts(path string) []string {
	text, _ := os.ReadFile(path)
	block, _ := pem.Decode(text)
	if block == nil {
		return nil
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil
	}
	hosts := cert.DNSNames
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// IssueClient writes a new key and certificate for a principal.
func (a *Authority) IssueClient(name string, lifetime time.Duration) (Files, error) {
	f := ClientFiles(a.dir, name)
	if err := ValidateClient(name); err != nil {
		return f, err
	}
	return f, a.issue(f, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, lifetime)
}

func (a *Authority) issue(f Files, cert *x509.Certificate, lifetime time.Duration) error {
	cert.NotAfter, cert.KeyUsage = time.Now().Add(lifetime), x509.KeyUsageDigitalSignature
	if end := a.pair.Leaf.NotAfter; cert.NotAfter.After(end.Add(backdate)) {
		return fmt.Errorf("the certificate would outlive its authority, which expires on %s", end.Format(time.DateOnly))
	}
	return generate(f, cert, a.pair, os.Rename)
}

// generate writes a new key and its certificate, which is self-signed if issuer is zero.
func generate(f Files, cert *x509.Certificate, issuer tls.Certificate, place func(from, to string) error) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	if issuer.Leaf == nil {
		issuer = tls.Certificate{Leaf: cert, PrivateKey: key}
	}
	cert.NotBefore, cert.BasicConstraintsValid = time.Now().Add(-backdate), true
	certDER, err := x509.CreateCertificate(rand.Reader, cert, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		return err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	// Both files are written before either is placed, so a full disk leaves the old pair intact.
	newKey, keyErr := writeTemp(f.Key, &pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}, 0o600)
	newCert, certErr := writeTemp(f.Cert, &pem.Block{Type: "CERTIFICATE", Bytes: certDER}, 0o644)
	defer func() { _, _ = os.Remove(newKey), os.Remove(newCert) }()
	if err := errors.Join(keyErr, certErr); err != nil {
		return err
	}
	if err := place(newKey, f.Key); err != nil {
		return err
	}
	return place(newCert, f.Cert)
}

// writeTemp writes a temporary file next to path and returns its name.
func writeTemp(path string, block *pem.Block, mode fs.FileMode) (string, error) {
	f, err := os.CreateTemp(filepath.Dir(path), ".new-")
	if err != nil {
		return "", err
	}
	return f.Name(), errors.Join(pem.Encode(f, block), f.Chmod(mode), f.Sync(), f.Close())
}
