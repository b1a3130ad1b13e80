package world

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/sim/internal/config"
)

// Injector injects faults.
type Injector interface {
	// CarryOut injects a fault and returns a function that undoes it, or nil.
	CarryOut(k *config.Strike) (undo func())
}

// Observer records a run. It must not change the world or draw random numbers.
type Observer interface {
	Begin(w *World)
	Finish(w *World)
	Replica(n *Node, view *replica.View)
	Elected(n *Node, view *replica.View)
	Stopped(n *Node)
	Says(w *World, who string, k Kind, text string)
	// Asked reports a client request. It returns a function that takes the response, or nil.
	Asked(n *Node, client string, q call.Client) Answer
}

// View holds the optional observers of a run.
type View struct {
	Line func(string) // takes one line per significant event
	Film Observer
}
