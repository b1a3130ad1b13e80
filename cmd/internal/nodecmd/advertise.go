package nodecmd

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"
)

// A forwarder may start after the node, so an advertised address gets several attempts.
const (
	advertiseAttempts = 3
	advertisePause    = time.Second
	advertiseTimeout  = 2 * time.Second
)

// advertisement is an address that clients are told to use.
type advertisement struct {
	flag, address string
	// taken has the addresses that belong to something else, each with its description.
	taken map[string]string
}

// advertisements returns those that flags have set. The defaults follow --peers and --kafka-listen.
func (c *ServeCmd) advertisements(native, kafka net.Listener) []advertisement {
	forNative, forKafka := map[string]string{}, map[string]string{}
	for _, peer := range c.peers() {
		if string(peer.ID) != c.ID {
			forNative[peer.Address] = "the address of node " + string(peer.ID)
		}
		forKafka[peer.Address] = "the address of node " + string(peer.ID) + " for native clients"
	}
	forKafka[native.Addr().String()] = "this node's --listen address"
	if kafka != nil {
		forNative[kafka.Addr().String()] = "this node's --kafka-listen address"
	}
	var all []advertisement
	if c.Advertise != "" {
		all = append(all, advertisement{"--advertise", c.Advertise, forNative})
	}
	if c.KafkaAdvertise != "" {
		all = append(all, advertisement{"--kafka-advertise", c.KafkaAdvertise, forKafka})
	}
	return all
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// check logs a warning if the address is wrong, as far as this node can tell. It is no error, because clients
// may be on a network where the address leads elsewhere.
func (a advertisement) check(ctx context.Context, dial dialFunc, log *slog.Logger) {
	problem := a.problem(ctx, dial)
	if problem != "" && ctx.Err() == nil {
		log.Warn(fmt.Sprintf("%s is %s, %s; clients fail or are delayed unless it leads to this node from their network",
			a.flag, a.address, problem))
	}
}

func (a advertisement) problem(ctx context.Context, dial dialFunc) string {
	if owner := a.taken[a.address]; owner != "" {
		return "which is " + owner
	}
	for attempt := 1; ; attempt++ {
		reached, err := reach(ctx, dial, a.address)
		switch {
		case err == nil && a.taken[reached] != "":
			return "which leads to " + a.taken[reached]
		case err == nil:
			return ""
		case attempt == advertiseAttempts:
			return fmt.Sprintf("which this node cannot reach (%v)", err)
		}
		select {
		case <-time.After(advertisePause):
		case <-ctx.Done():
			return ""
		}
	}
}

// reach connects to an address, and returns it with its host resolved.
func reach(ctx context.Context, dial dialFunc, address string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, advertiseTimeout)
	defer cancel()
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	return conn.RemoteAddr().String(), nil
}
