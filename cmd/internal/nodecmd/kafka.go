package nodecmd

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/tapedeck/tapedeck/node/live"
)

const defaultKafkaAddress = "127.0.0.1:9092"

// kafkaFlags configure the Kafka listener of serve and dev.
type kafkaFlags struct {
	KafkaAutoCreateTopics bool `help:"Create a missing topic when a Kafka client asks for it."`
}

func (f *kafkaFlags) requireKafka(enabled bool, flag string) error {
	if f.KafkaAutoCreateTopics && !enabled {
		return fmt.Errorf("--kafka-auto-create-topics needs %s", flag)
	}
	return nil
}

// listen opens a listener. If it is on all interfaces, clients are told to use fallbackHost.
func (f *kafkaFlags) listen(address, fallbackHost string) (live.KafkaConfig, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return live.KafkaConfig{}, fmt.Errorf("--kafka-listen: %w", err)
	}
	host, _, _ := net.SplitHostPort(address)
	at := l.Addr().(*net.TCPAddr)
	if at.IP.IsUnspecified() {
		host = fallbackHost
	}
	return live.KafkaConfig{Listener: l, Advertise: net.JoinHostPort(host, strconv.Itoa(at.Port)),
		AutoCreateTopics: f.KafkaAutoCreateTopics}, nil
}

func closeKafka(configs []live.KafkaConfig) {
	for _, k := range configs {
		_ = k.Listener.Close()
	}
}

func (c *ServeCmd) validateKafka() error {
	if c.KafkaAdvertise != "" && c.KafkaListen == "" {
		return errors.New("--kafka-advertise needs --kafka-listen")
	}
	return c.requireKafka(c.KafkaListen != "", "--kafka-listen")
}

func (c *ServeCmd) listenKafka() (live.KafkaConfig, error) {
	if c.KafkaListen == "" {
		return live.KafkaConfig{}, nil
	}
	self, _ := c.peers().find(c.ID) // Run has checked it
	host, _, _ := net.SplitHostPort(cmp.Or(c.Advertise, self.Address))
	cfg, err := c.listen(c.KafkaListen, host)
	if err == nil {
		cfg.Advertise = cmp.Or(c.KafkaAdvertise, cfg.Advertise)
	}
	return cfg, err
}

// listenKafka opens one listener per node, or none.
func (c *DevCmd) listenKafka() (configs []live.KafkaConfig, err error) {
	if !c.Kafka && c.KafkaListen == "" {
		return nil, nil
	}
	addresses, err := Consecutive(cmp.Or(c.KafkaListen, defaultKafkaAddress), c.Nodes)
	if err != nil {
		return nil, fmt.Errorf("--kafka-listen: %w", err)
	}
	for _, address := range addresses {
		cfg, err := c.listen(address, "127.0.0.1")
		if err != nil {
			closeKafka(configs)
			return nil, err
		}
		configs = append(configs, cfg)
	}
	return configs, nil
}
