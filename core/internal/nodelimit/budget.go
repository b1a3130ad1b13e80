package nodelimit

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/audit"
)

// Budget is a semaphore that never blocks. Claims that do not fit wait in the order of their arrival.
//
// Invariants:
//   - The claims hold at most Limit together, unless a single one holds more.
//   - The first waiting claim is granted in the call that makes room for it.
type Budget struct {
	Limit int // 0: none

	used    int
	holders int
	queue   []*Claim
}

// Claim is one user's part of a Budget.
type Claim struct {
	budget  *Budget
	granted func()
	held    int
	wanted  int // while it is in the queue
}

// NewClaim returns a claim that holds nothing. granted runs when a wait ends, within another claim's call.
func (b *Budget) NewClaim(granted func()) *Claim { return &Claim{budget: b, granted: granted} }

// Held returns the amount that the claim holds.
func (c *Claim) Held() int { return c.held }

// Waiting reports whether the claim is in the queue.
func (c *Claim) Waiting() bool { return c.wanted > 0 }

// Take reports whether the claim holds at least an amount. If not, the claim holds nothing and waits.
func (c *Claim) Take(amount int) bool {
	if c.held >= amount {
		return true
	}
	if c.Waiting() {
		return false
	}
	// Two claims that waited while they held a part could wait for each other.
	c.Release()
	b := c.budget
	if len(b.queue) == 0 && b.fits(amount) {
		c.hold(amount)
		return true
	}
	c.wanted = amount
	b.queue = append(b.queue, c)
	return false
}

// Release returns what the claim holds, or ends its wait.
func (c *Claim) Release() {
	b := c.budget
	switch {
	case c.Waiting():
		c.wanted = 0
		b.queue = slices.DeleteFunc(b.queue, func(o *Claim) bool { return o == c })
	case c.held > 0:
		b.used -= c.held
		b.holders--
		c.held = 0
	}
	for len(b.queue) > 0 && b.fits(b.queue[0].wanted) {
		next := pop(&b.queue)
		next.hold(next.wanted)
		next.granted()
	}
}

func (b *Budget) fits(amount int) bool {
	return b.Limit == 0 || b.used == 0 || b.used+amount <= b.Limit
}

func (c *Claim) hold(amount int) {
	c.held, c.wanted = amount, 0
	c.budget.used += amount
	c.budget.holders++
}

// Audit checks the limit. A claim that is never released shows as unfinished work.
func (b *Budget) Audit(a *audit.Report, name string) {
	if b.Limit > 0 && b.holders > 1 {
		a.AtMost(name, b.used, b.Limit)
	}
	a.Require("claims wait only while others hold the budget", len(b.queue) == 0 || b.holders > 0)
	a.Pending(name, b.holders)
}
