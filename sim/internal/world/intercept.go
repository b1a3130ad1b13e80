package world

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simnet"
)

// Intercept delivers a forged packet, unless it is nil, before each real one. Call it before the nodes start.
func (w *World) Intercept(forge func(from model.NodeID, packet []byte) (model.NodeID, []byte)) {
	w.Net = simnet.New(netOptions(w.Opts.Network), interceptor{outside{w}, forge}, w.Stream("network").Rand)
}

type interceptor struct {
	outside
	forge func(from model.NodeID, packet []byte) (model.NodeID, []byte)
}

func (i interceptor) Deliver(from, to model.NodeID, packet []byte) {
	if sender, forged := i.forge(from, packet); forged != nil {
		i.outside.Deliver(sender, to, forged)
	}
	i.outside.Deliver(from, to, packet)
}
