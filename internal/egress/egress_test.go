package egress

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// dialed returns the addresses that a connection to host would try. The resolver and the dialer are
// fakes, so nothing is resolved or connected.
func dialed(t *testing.T, allow, host, resolved string) (tried []string) {
	t.Helper()
	list, err := Parse(strings.Fields(allow))
	if err != nil {
		t.Fatal(err)
	}
	d := Dialer{Allowlist: list,
		Resolve: func(context.Context, string) (addresses []netip.Addr, _ error) {
			for text := range strings.FieldsSeq(resolved) {
				addresses = append(addresses, netip.MustParseAddr(text))
			}
			return addresses, nil
		},
		Dial: func(_ context.Context, _, address string) (net.Conn, error) {
			tried = append(tried, netip.MustParseAddrPort(address).Addr().String())
			return nil, errors.New("refused")
		}}
	if _, err := d.DialContext(t.Context(), "tcp", net.JoinHostPort(host, "80")); err == nil {
		t.Fatal("a connection succeeded")
	}
	return tried
}

func TestOnlyPermittedAddressesAreDialed(t *testing.T) {
	const internal = "127.0.0.1 ::1 10.0.0.1 192.168.0.1 100.64.0.1 fd00::1 ::ffff:10.0.0.1 64:ff9b::a00:1 2002:a00:1::"
	const never = "169.254.1.1 ::ffff:169.254.1.1 fe80::1 fe80::1%eth0 0.0.0.0 :: 224.0.0.1 fd00:ec2::1"
	for _, c := range []struct{ allow, host, resolved, want string }{
		{"", "127.0.0.1", "", ""},
		{"loopback", "127.0.0.1", "", "127.0.0.1"},
		{"loopback", "::ffff:127.0.0.1", "", "127.0.0.1"},
		{"loopback", "a.test", internal, "127.0.0.1 ::1"},
		{"10.0.0.0/8", "a.test", "10.0.0.1 11.0.0.1 ::ffff:10.0.0.2", "10.0.0.1 10.0.0.2"},
		{"10.0.0.1", "10.0.0.2", "", ""},
		{"public", "a.test", internal + " " + never + " 11.0.0.1 2c00::1", "11.0.0.1 2c00::1"},
		{"0.0.0.0/0 ::/0", "a.test", never, ""},
		{"public", "a.test", "2c00::1 2c00::2 2c00::3 2c00::4 11.0.0.1", "2c00::1 11.0.0.1 2c00::2 2c00::3"},
		{"public", "a.test", "11.0.0.1 11.0.0.2 11.0.0.3 11.0.0.4 2c00::1 2c00::2", "11.0.0.1 2c00::1 11.0.0.2 2c00::2"},
		{"a.test", "A.test.", internal + " 11.0.0.1", "11.0.0.1"},
		{"a.test", "b.test", "11.0.0.1", ""},
		{"a.test", "11.0.0.1", "", ""},
		{"*.a.test", "x.y.a.test", "11.0.0.1", "11.0.0.1"},
		{"*.a.test loopback", "xa.test", "11.0.0.1", ""},
	} {
		if got := dialed(t, c.allow, c.host, c.resolved); !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%+v: dialed %v", c, got)
		}
	}
}

func TestParse(t *testing.T) {
	for _, entry := range []string{"", "*", "localhost", "a.test:80", "http://a.test", "10.0.0.0/33", "10.0.0.256",
		"169.254.0.0/16", "fe80::1", "::ffff:10.0.0.0/104"} {
		if _, err := Parse([]string{entry}); err == nil {
			t.Errorf("%q was accepted", entry)
		}
	}
	list, err := Parse([]string{"public", "A.Test", "10.1.2.3/8", "10.0.0.0/8"})
	if want := []string{"10.0.0.0/8", "a.test", "public"}; err != nil || !slices.Equal(list.Entries(), want) {
		t.Errorf("got %v, %v; want %v", list.Entries(), err, want)
	}
}
