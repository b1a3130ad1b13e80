package connectnet

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestPeersLearnTheAdvertisedAddress(t *testing.T) {
	both(t, func(t *testing.T, w *world) {
		listener := listen(t)
		receiver := w.start(t, "n2", listener, nil)
		for _, address := range []string{"a.example:1", "[::1]:2", ""} { // one restart of n1 each
			sender := &end{downs: make(chan model.NodeID, 1000)}
			sender.net = New(Config{
				Self: "n1", Peers: []model.Node{{ID: "n2", Address: listener.Addr().String()}}, Advertise: address,
				Log: slog.New(slog.DiscardHandler), Down: func(id model.NodeID) { sender.downs <- id },
			})
			sendUntil(t, sender, receiver, "n2", "from "+address)
			sender.net.Close()
			if got := receiver.net.Advertised("n1"); got != address {
				t.Errorf("got %q, want %q", got, address)
			}
		}
	})
}

func TestAnnouncementsAreValidatedAndBounded(t *testing.T) {
	n := New(Config{Self: "n1"})
	defer n.Close()
	for _, address := range []string{"h", ":1", "0.0.0.0:1", "[::]:1", "h:0", "h:65536", "http://h:1", "u@h:1", "a b:1"} {
		if n.setAdvertised("n2", address); n.Advertised("n2") != "" {
			t.Errorf("%q was accepted", address)
		}
	}
	for i := range 3 * maxAdvertised {
		n.setAdvertised(model.NodeID(fmt.Sprint(i)), "h:1")
	}
	if len(n.advertised) > maxAdvertised {
		t.Errorf("%d announcements are kept", len(n.advertised))
	}
}

func TestASharedAdvertisedAddressIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	n := New(Config{Self: "n1", Advertise: "h:1", Log: slog.New(slog.NewTextHandler(&log, nil))})
	defer n.Close()
	n.setAdvertised("n2", "h:2")
	n.setAdvertised("n3", "h:1")
	n.setAdvertised("n3", "h:1")
	if got := log.String(); strings.Count(got, "WARN") != 1 || !strings.Contains(got, "other=n3") {
		t.Errorf("got %q, want one warning about n3", got)
	}
}
