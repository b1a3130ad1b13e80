// Package egress opens connections to addresses that users choose, if the operator's allowlist permits
// them. It checks the resolved address of every connection and dials that address, so a DNS answer
// that changes between the check and the connection has no effect.
package egress

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

var (
	loopback = prefixes("127.0.0.0/8", "::1/128")
	// forbidden has link-local addresses, and the other addresses at which clouds serve credentials.
	forbidden = prefixes("0.0.0.0/8", "169.254.0.0/16", "100.100.100.200/32", "168.63.129.16/32", "224.0.0.0/3",
		"::/128", "fe80::/10", "fd00:ec2::/32", "fd20:ce::254/128", "ff00::/8")
	// special has the ranges within IPv4 and globalIPv6 that are not routed globally, or embed another address.
	special = prefixes("10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "172.16.0.0/12", "192.0.0.0/24", "192.0.2.0/24",
		"192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24",
		"2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20")
	globalIPv6 = netip.MustParsePrefix("2000::/3")

	hostPattern = regexp.MustCompile(`^(\*\.)?([a-z0-9_-]+\.)+[a-z][a-z0-9-]*$`)
)

func prefixes(texts ...string) (out []netip.Prefix) {
	for _, text := range texts {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

func contains(ranges []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// Allowlist is a set of destinations. The zero value permits nothing.
type Allowlist struct {
	entries []string // normalized and sorted
	ranges  []netip.Prefix
	hosts   []string
	public  bool
}

// Parse reads entries of these forms: an IP address, a CIDR range, "loopback", "public", a host name,
// or *.domain. A name permits only the public addresses that it resolves to.
func Parse(entries []string) (Allowlist, error) {
	var a Allowlist
	for _, entry := range entries {
		entry = strings.ToLower(strings.TrimSpace(entry))
		prefix, err := netip.ParsePrefix(entry)
		if ip, ipErr := netip.ParseAddr(entry); ipErr == nil && ip.Zone() == "" {
			prefix, err = ip.Unmap().Prefix(ip.Unmap().BitLen())
		}
		switch prefix = prefix.Masked(); {
		case err == nil && slices.ContainsFunc(forbidden, func(p netip.Prefix) bool {
			return p.Bits() <= prefix.Bits() && p.Contains(prefix.Addr())
		}):
			return Allowlist{}, fmt.Errorf("%q: link-local, multicast and cloud metadata addresses are never allowed", entry)
		case err == nil && !prefix.Addr().Is4In6():
			a.ranges, entry = append(a.ranges, prefix), prefix.String()
		case entry == "loopback":
			a.ranges = append(a.ranges, loopback...)
		case entry == "public":
			a.public = true
		case hostPattern.MatchString(entry):
			a.hosts = append(a.hosts, entry)
		default:
			return Allowlist{}, fmt.Errorf("%q is not an IP address, a CIDR range, a public host name, *.domain, "+
				"loopback or public", entry)
		}
		a.entries = append(a.entries, entry)
	}
	slices.Sort(a.entries)
	a.entries = slices.Compact(a.entries)
	return a, nil
}

// Entries returns the entries in a form that does not depend on their order or spelling.
func (a Allowlist) Entries() []string { return a.entries }

func (a Allowlist) listsHost(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return slices.ContainsFunc(a.hosts, func(pattern string) bool {
		suffix, wildcard := strings.CutPrefix(pattern, "*")
		return host == pattern || wildcard && strings.HasSuffix(host, suffix)
	})
}

// permits reports whether a connection may go to an address that host resolved to.
func (a Allowlist) permits(host string, ip netip.Addr) bool {
	if ip = ip.Unmap(); ip.Zone() != "" || contains(forbidden, ip) {
		return false
	}
	public := (ip.Is4() || globalIPv6.Contains(ip)) && !contains(special, ip)
	return contains(a.ranges, ip) || public && (a.public || a.listsHost(host))
}

// MayPermit reports whether a host could be permitted, as far as that is known without resolving it.
func (a Allowlist) MayPermit(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return a.permits("", ip)
	}
	return len(a.ranges) > 0 || a.public || a.listsHost(host)
}
