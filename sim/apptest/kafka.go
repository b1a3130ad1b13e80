package apptest

import (
	"net"

	"github.com/tapedeck/tapedeck/client"
)

const kafkaPort = "9092"

// KafkaBrokers returns the bootstrap addresses of a cluster with Options.Kafka. cfg must come from
// Cluster.ClientConfig or Cluster.GoWithConfig, and the Kafka client must connect through cfg.Dial.
// With Options.TLS it also needs cfg.TLS, and with Options.Auth cfg.Token as its SASL PLAIN password.
func KafkaBrokers(cfg client.Config) []string {
	brokers := make([]string, len(cfg.Addresses))
	for i, address := range cfg.Addresses {
		host, _, _ := net.SplitHostPort(address)
		brokers[i] = net.JoinHostPort(host, kafkaPort)
	}
	return brokers
}
