package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tapedeck/tapedeck/client"
)

// The variables in which the drivers and the check find the cluster.
const (
	brokersVariable = "KAFKA_BOOTSTRAP_SERVERS"
	serversVariable = "TAPEDECK_SERVER" // empty with Apache Kafka
	tokenVariable   = "MATRIX_TOKEN"
	caVariable      = "MATRIX_CA"

	saslUser = "matrix"
)

func brokers() []string { return strings.Split(os.Getenv(brokersVariable), ",") }
func token() string     { return os.Getenv(tokenVariable) }
func isTapedeck() bool  { return os.Getenv(serversVariable) != "" }

func tlsConfig() (*tls.Config, error) {
	file := os.Getenv(caVariable)
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate", file)
	}
	return &tls.Config{RootCAs: roots}, nil
}

func connectFranz(options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(brokers()...))
	if token() != "" {
		cfg, err := tlsConfig()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.DialTLSConfig(cfg), kgo.SASL(plain.Auth{User: saslUser, Pass: token()}.AsMechanism()))
	}
	return kgo.NewClient(options...)
}

func connectNative() (*client.Client, error) {
	return client.New(client.Config{
		Addresses: strings.Split(os.Getenv(serversVariable), ","),
		TLSFiles:  client.TLSFiles{CA: os.Getenv(caVariable)},
		Token:     token(),
	})
}
