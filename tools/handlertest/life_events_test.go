//go:build integration

package handlertest

import (
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/tools/handlertest/life"
)

// lifeEvent is something that happens to a service while messages arrive.
type lifeEvent struct {
	name string
	// initial workers subscribe before the first message, and the event can start the spare ones.
	initial, spare int
	play           func(*cell)
	restartsNodes  bool
}

var lifeEvents = []lifeEvent{
	{name: "kill", initial: 3, spare: 1, play: (*cell).kill},
	{name: "scale", initial: 1, spare: 9, play: (*cell).scale},
	{name: "deploy", initial: 3, spare: 3, play: (*cell).deploy},
	{name: "resubscribe", initial: 3, play: (*cell).resubscribe},
	{name: "pause", initial: 3, play: (*cell).pause},
	{name: "bad", initial: 3, play: (*cell).badBurst},
	{name: "nodes", initial: 3, play: (*cell).nodeRestarts, restartsNodes: true},
}

// leadTime is the traffic before an event. A long job has ended by then, so the broker has seen each library work.
const leadTime = 16 * time.Second

// kill ends the busiest worker as a lack of memory does: it stalls while messages arrive, and dies. Its replacement
// starts five seconds later.
func (c *cell) kill() {
	c.traffic(leadTime)
	victim := c.busiest()
	c.signal(victim, syscall.SIGSTOP)
	// These reach the stalled worker if the broker prefers it, and its library never reads them.
	c.publishBurst(min(c.keys/3, c.client.slots*4), false)
	c.traffic(time.Second)
	c.signal(victim, syscall.SIGKILL)
	c.traffic(5 * time.Second)
	c.startSpare()
	c.traffic(10 * time.Second)
}

// scale follows the load, as an autoscaler does, from one worker to ten and back. The nine stop at the same time.
func (c *cell) scale() {
	usual := c.gap
	c.setGap(3 * usual)
	c.traffic(leadTime)
	c.setGap(usual / 2)
	c.traffic(2 * time.Second)
	for range c.event.spare {
		c.startSpare()
		c.traffic(500 * time.Millisecond)
	}
	c.traffic(leadTime)
	for _, w := range c.workers[1:] {
		c.signal(w, syscall.SIGTERM)
	}
	c.traffic(3 * time.Second)
	c.setGap(3 * usual)
	c.traffic(12 * time.Second)
}

// deploy replaces one worker after another. Each new one starts before an old one is stopped.
func (c *cell) deploy() {
	c.traffic(leadTime)
	for _, old := range c.workers[:c.event.initial] {
		c.startSpare()
		c.traffic(2 * time.Second)
		c.signal(old, syscall.SIGTERM)
		c.traffic(4 * time.Second)
	}
	c.traffic(6 * time.Second)
}

// resubscribe has the busiest worker close its subscriber and start a new one inside its process, twice.
func (c *cell) resubscribe() {
	c.traffic(leadTime)
	for range 2 {
		c.signal(c.busiest(), syscall.SIGUSR1)
		c.traffic(c.job + 4*time.Second)
	}
}

// pause pauses the subscription for longer than a job takes.
func (c *cell) pause() {
	c.traffic(leadTime)
	from := c.now()
	c.setPaused(true)
	c.traffic(15 * time.Second)
	c.setPaused(false)
	c.pauses = append(c.pauses, life.Interval{From: from, To: c.now()})
	c.traffic(8 * time.Second)
}

// badBurst publishes messages on which every handler fails. Good ones have the same keys.
func (c *cell) badBurst() {
	c.traffic(leadTime)
	c.publishBurst(30, true)
	c.traffic(18 * time.Second)
}

// nodeRestarts keeps the traffic going while each node restarts.
func (c *cell) nodeRestarts() {
	c.traffic(leadTime)
	c.noteTraffic()
	for !isClosed(c.table.nodesRestarted) {
		c.traffic(time.Second)
	}
}
