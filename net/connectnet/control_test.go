package connectnet

import (
	"runtime"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestControlPacketsOvertakeStalledData(t *testing.T) { both(t, controlOvertakes) }

func controlOvertakes(t *testing.T, w *world) {
	stalled, resume := make(chan struct{}), make(chan struct{})
	defer close(resume)
	w.configure = func(cfg *Config) {
		deliver := cfg.Deliver
		cfg.Deliver = func(from model.NodeID, packet []byte) {
			if string(packet) == "stall" {
				close(stalled)
				<-resume
			}
			deliver(from, packet)
		}
	}
	a, b, _ := w.pair(t)
	sendUntil(t, a, b, "n2", "up")
	a.net.SendControl("n2", [][]byte{[]byte("first")}, false)
	if got := <-b.packets; string(got) != "first" {
		t.Fatalf("got %q before the control connection was open", got)
	}
	for a.net.peer("n2").sharesQueue() {
		runtime.Gosched()
	}
	a.net.Send("n2", [][]byte{[]byte("stall")})
	<-stalled
	downs := len(a.downs)
	for bulk := make([]byte, frameBytes); a.net.Dropped() == 0; {
		a.net.Send("n2", [][]byte{bulk})
	}
	for _, now := range []bool{false, true} {
		a.net.SendControl("n2", [][]byte{[]byte("heartbeat")}, now)
		if got := <-b.packets; string(got) != "heartbeat" {
			t.Fatalf("got a packet of %d bytes; want the heartbeat", len(got))
		}
	}
	if len(a.downs) > downs {
		t.Error("a full data queue reported the peer as down")
	}
}

func TestHeartbeatsOvertakeStalledControlPackets(t *testing.T) { both(t, heartbeatsOvertake) }

func heartbeatsOvertake(t *testing.T, w *world) {
	stalled, resume := make(chan struct{}), make(chan struct{})
	defer close(resume)
	w.configure = func(cfg *Config) {
		deliver := cfg.Deliver
		cfg.Deliver = func(from model.NodeID, packet []byte) {
			if string(packet) == "stall" { // as when the reader runs a long step
				stalled <- struct{}{}
				<-resume
			}
			deliver(from, packet)
		}
	}
	a, b, _ := w.pair(t)
	sendUntil(t, a, b, "n2", "up")
	a.net.SendHeartbeat("n2", [][]byte{[]byte("first")})
	<-b.packets
	for p := a.net.peer("n2"); !p.control.open.Load() || !p.heartbeats.open.Load(); {
		runtime.Gosched()
	}
	a.net.Send("n2", [][]byte{[]byte("stall")})
	a.net.SendControl("n2", [][]byte{[]byte("stall")}, false)
	<-stalled
	<-stalled
	a.net.SendHeartbeat("n2", [][]byte{[]byte("heartbeat")})
	if got := <-b.packets; string(got) != "heartbeat" {
		t.Fatalf("got %q; want the heartbeat", got)
	}
}
