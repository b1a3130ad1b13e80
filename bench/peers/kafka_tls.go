package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// tlsProperties encrypts the clients' traffic and the replication, as Tapedeck does.
const tlsProperties = `listener.security.protocol.map=CONTROLLER:PLAINTEXT,BROKER:SSL
ssl.keystore.type=PEM
ssl.keystore.location=%s
ssl.truststore.type=PEM
ssl.truststore.location=%s
`

// enableTLS issues one certificate for all of Kafka's nodes, and configures the nodes and the clients to use it.
func (k *kafka) enableTLS() error {
	authority, err := tlsnet.OpenAuthority(filepath.Join(k.dir, "certs"))
	if err != nil {
		return err
	}
	files, err := authority.IssueNode("kafka", nil, 24*time.Hour)
	if err != nil {
		return err
	}
	key, keyErr := os.ReadFile(files.Key)
	cert, certErr := os.ReadFile(files.Cert)
	if err := errors.Join(keyErr, certErr); err != nil {
		return err
	}
	keystore := filepath.Join(k.dir, "keystore.pem")
	if err := os.WriteFile(keystore, append(key, cert...), 0o600); err != nil {
		return err
	}
	k.properties += fmt.Sprintf(tlsProperties, keystore, files.CA)
	dial, err := tlsnet.DialClient(new(net.Dialer).DialContext, nil, tlsnet.Files{CA: files.CA})
	k.security = []kgo.Opt{kgo.Dialer(dial)}
	return err
}
