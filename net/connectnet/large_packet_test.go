package connectnet

import (
	"log/slog"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestLargePacketsLeaveRoomForHeartbeats(t *testing.T) {
	for _, size := range []int{8<<20 - packetOverhead, model.MaxLargeRequestBytes} {
		p := &peer{id: "n2", wake: make(chan struct{}, 1), net: &Net{cfg: Config{
			Log: slog.New(slog.DiscardHandler), Down: func(model.NodeID) { t.Error("the peer was reported down") }}}}
		large := [][]byte{make([]byte, size)}
		for range 5 {
			p.push(large)
		}
		queued := len(p.queue)
		if got := p.net.Dropped(); got != uint64(5-queued) {
			t.Errorf("counted %d dropped packets, want %d", got, 5-queued)
		}
		if p.push([][]byte{{1}}); queued < 2 || len(p.queue) != queued+1 || p.bytes > queueBytes {
			t.Errorf("queued %d packets of %d bytes and %d heartbeats", queued, size, len(p.queue)-queued)
		}
	}
}
