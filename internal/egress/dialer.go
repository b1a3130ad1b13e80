package egress

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	// connectTimeout applies to the lookup and to each address, so that a silent one does not hide the next.
	connectTimeout = 5 * time.Second
	maxAddresses   = 4
)

// Dialer connects to the destinations on its allowlist.
type Dialer struct {
	Allowlist
	// Resolve and Dial default to the system's resolver and to TCP. Dial gets only IP addresses.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// DialContext connects to the first permitted address of a host that accepts. Its errors name neither the
// allowlist's entries nor an address that was refused.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (conn net.Conn, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	addresses, err := d.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	dial := d.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	err = fmt.Errorf("%s has no address that --push-allow permits", host)
	addresses = alternateFamilies(addresses)
	for _, ip := range addresses[:min(len(addresses), maxAddresses)] {
		attempt, cancel := context.WithTimeout(ctx, connectTimeout)
		conn, err = dial(attempt, network, net.JoinHostPort(ip.Unmap().String(), port))
		if cancel(); err == nil {
			return conn, nil
		}
	}
	return nil, err
}

// alternateFamilies lets IPv6 and IPv4 take turns, as in RFC 8305, so that an unreachable one does not hide the other.
func alternateFamilies(addresses []netip.Addr) (out []netip.Addr) {
	var preferred, other []netip.Addr
	for _, ip := range addresses {
		if ip.Unmap().Is4() == addresses[0].Unmap().Is4() {
			preferred = append(preferred, ip)
		} else {
			other = append(other, ip)
		}
	}
	for i := range max(len(preferred), len(other)) {
		if i < len(preferred) {
			out = append(out, preferred[i])
		}
		if i < len(other) {
			out = append(out, other[i])
		}
	}
	return out
}

// resolve returns the permitted addresses of a host.
func (d *Dialer) resolve(ctx context.Context, host string) (addresses []netip.Addr, err error) {
	if !d.MayPermit(host) {
		return nil, nil
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if d.Resolve != nil {
		addresses, err = d.Resolve(ctx, host)
	} else {
		addresses, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}
	return slices.DeleteFunc(slices.Clone(addresses), func(ip netip.Addr) bool { return !d.permits(host, ip) }), err
}
