//go:build integration

package live

import (
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// StartObserved is Start for a node that passes everything that its event loop runs to observe.
func StartObserved(cfg Config, observe func(step func())) (*Node, error) {
	n, h, err := open(cfg)
	if err == nil {
		n.start(observedHost{h, observe})
	}
	return n, err
}

// Charged returns the bytes that the node's clients hold.
func (n *Node) Charged() int64 {
	c := n.control
	return c.Requests.Load() + c.Responses.Load() + c.Conversions.Load() + c.Logins.Load()
}

// Decompressed returns the size of the stored batches that the node has decompressed so far.
func (n *Node) Decompressed() int64 { return n.control.Decoder.Decompressed() }

type observer func(step func())

func (o observer) wrap(then func()) func() {
	if then == nil {
		return nil
	}
	return func() { o(then) }
}

type observedHost struct {
	engine.Host
	observe observer
}

func (h observedHost) Start(env node.Env) { h.Host.Start(observedEnv{env, h.observe}) }
func (h observedHost) Step(ev core.Event) { h.observe(func() { h.Host.Step(ev) }) }

func (h observedHost) DoJournal(ws []*node.JournalWork) func() {
	return h.observe.wrap(h.Host.DoJournal(ws))
}

type observedEnv struct {
	node.Env
	observe observer
}

func (e observedEnv) Run(on node.Lane, work node.Work) {
	e.Env.Run(on, func() func() { return e.observe.wrap(work()) })
}
