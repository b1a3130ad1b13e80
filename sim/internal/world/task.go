package world

import (
	"time"

	"github.com/tapedeck/tapedeck/node"
)

// task is an event on a node's thread. It behaves like a closure passed to Node.live, but
// is reused, because timers and disk work are almost half of all events.
type task struct {
	taskArgs
	node      *Node
	boot      uint64
	do        func(*Node, taskArgs)
	fire, run func() // method values, bound once
}

// taskArgs holds the arguments of all kinds of tasks.
type taskArgs struct {
	at   time.Duration
	kind Kind
	then func()
	lane node.Lane
	work node.Work
	io   bool // it runs beside the shard, so a fatal error does not stop it
}

// schedule calls do at args.at, later if the node is paused then, or never if it has crashed.
func (n *Node) schedule(do func(*Node, taskArgs), args taskArgs) {
	var t *task
	if last := len(n.freeTasks) - 1; last >= 0 {
		t, n.freeTasks = n.freeTasks[last], n.freeTasks[:last]
	} else {
		t = &task{node: n}
		t.fire, t.run = t.due, t.execute
	}
	t.taskArgs, t.boot, t.do = args, n.Boot, do
	n.World.Loop.At(args.at, t.fire)
}

func (t *task) due() {
	if n := t.node; t.io && n.Harm.stopping && n.Up && n.Boot == t.boot && n.World.Opts.Harm.StopDelay > 0 {
		t.run()
		return
	}
	t.node.runInBoot(t.boot, t.run)
}

func (t *task) execute() {
	t.do(t.node, t.taskArgs)
	t.taskArgs = taskArgs{}
	t.node.freeTasks = append(t.node.freeTasks, t)
}
