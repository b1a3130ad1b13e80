package nodecmd

import (
	"cmp"
	"fmt"
	"net"
)

// A node without authentication listens only on loopback, unless the operator passes --disable-auth.

func (c *ServeCmd) validateAccess() error {
	if c.authConfig() != nil || c.DisableAuth {
		return nil
	}
	const advice = "set --admin-token-file (for a cluster, see also tapedeck certs create --help)"
	return cmp.Or(refuseOpenAccess("--listen", c.Listen, advice),
		refuseOpenAccess("--kafka-listen", c.KafkaListen, advice),
		refuseOpenAccess("--pprof", c.Pprof, "use a loopback address"))
}

func (c *DevCmd) validateAccess() error {
	if c.DisableAuth {
		return nil
	}
	const advice = "run tapedeck serve with --admin-token-file"
	return cmp.Or(refuseOpenAccess("--listen", c.Listen, advice),
		refuseOpenAccess("--kafka-listen", c.KafkaListen, advice))
}

func refuseOpenAccess(flag, address, advice string) error {
	if !isBeyondLoopback(address) {
		return nil
	}
	return fmt.Errorf("%s %s is not a loopback address, and there is no authentication; %s, "+
		"or pass --disable-auth to give full access to everyone who can reach it", flag, address, advice)
}

// isBeyondLoopback resolves an address as net.Listen does. It is false for an empty or malformed one.
func isBeyondLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	at, err := net.ResolveTCPAddr("tcp", net.JoinHostPort(host, "0"))
	// A name that does not resolve yet may do so by the time that the node listens.
	return err != nil || !at.IP.IsLoopback()
}
