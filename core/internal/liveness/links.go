package liveness

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// One node cannot tell a dead peer from a cut link. It therefore reports the peers that it does not reach to the
// others. Those that do reach one of them respond with their own reports:
//
//	node A                        node C
//	    Report{Unreached: B}  ->
//	                          <-  Report{}               C reaches B, so B runs
//	    ... cutAfter later ...
//	    Report{Cut: B}        ->                         A and B now avoid leadership
//
// Nodes that reach all peers send nothing by themselves.

const (
	reportInterval = time.Second
	// quietInterval applies while nothing changes and no other node contradicts the report.
	quietInterval  = 5 * time.Second
	reportLifetime = 5 * reportInterval / 2
	// cutAfter exceeds the time in which all nodes notice that a peer has failed, or that it has returned.
	cutAfter = 3 * time.Second
	// A link stays cut while it fails for more than one part in workingWeight+1, and until it has worked for
	// workingWeight times maxEvidence.
	workingWeight = 3
	maxEvidence   = 4 * time.Second
)

// Report is what a node knows of its own links. Both lists are sorted.
type Report struct {
	Unreached []model.NodeID // at the moment, for any reason
	Cut       []model.NodeID // unreached for a while, although another node reaches them
}

// Code implements wire.Coder.
func (r *Report) Code(c *wire.Codec) {
	wire.Slice(c, &r.Unreached, wire.String)
	wire.Slice(c, &r.Cut, wire.String)
}

// Link is what this node knows about its link to one peer, and about that peer's other links.
type Link struct {
	report     Report
	reportedTo model.Mono
	sentAt     model.Mono // of this node's report
	// evidence grows while only other nodes reach the peer, and shrinks otherwise. A link that works now and then thus
	// stays cut.
	evidence time.Duration
	isCut    bool
}

// Receive takes the peer's report.
func (l *Link) Receive(now model.Mono, r Report) {
	l.report = r
	l.reportedTo = now.Add(reportLifetime)
}

// Reaches reports whether the peer has lately said that it reaches a node.
func (l *Link) Reaches(now model.Mono, n model.NodeID) bool {
	return now < l.reportedTo && !slices.Contains(l.report.Unreached, n)
}

// CutFrom returns the nodes to which the peer has lately reported a cut link.
func (l *Link) CutFrom(now model.Mono) []model.NodeID {
	if now >= l.reportedTo {
		return nil
	}
	return l.report.Cut
}

// IsCut reports whether the link between this node and the peer is cut.
func (l *Link) IsCut() bool { return l.isCut }

// Observe takes one interval in which only other nodes have reached the peer, or in which that was not so.
func (l *Link) Observe(interval time.Duration, onlyOthersReach bool) {
	if onlyOthersReach {
		l.evidence = min(l.evidence+interval, maxEvidence)
	} else {
		l.evidence = max(l.evidence-interval/workingWeight, 0)
	}
	l.isCut = l.evidence >= cutAfter || (l.isCut && l.evidence > 0)
}

// Restart takes a new process of the peer. Nodes connect to it at different times, which must not add up to a cut.
func (l *Link) Restart() {
	if !l.isCut {
		l.evidence = 0
	}
}

// IsDisputed reports whether the link is cut, or may soon be.
func (l *Link) IsDisputed() bool { return l.evidence > 0 }

// Reporter holds this node's report, and decides when it is sent.
type Reporter struct {
	Report
	changedAt  model.Mono
	isDisputed bool
}

// Update takes the present report, and whether any link is disputed.
func (r *Reporter) Update(now model.Mono, present Report, isDisputed bool) {
	if !slices.Equal(r.Unreached, present.Unreached) || !slices.Equal(r.Cut, present.Cut) {
		r.Report = present
		r.changedAt = now
	}
	r.isDisputed = isDisputed
}

// Send reports whether to send the report over a link now.
func (r *Reporter) Send(now model.Mono, l *Link) (due bool) {
	isReached := func(n model.NodeID) bool { return !slices.Contains(r.Unreached, n) }
	contradicts := now < l.reportedTo && slices.ContainsFunc(l.report.Unreached, isReached)
	age := now.Sub(l.sentAt)
	switch {
	case l.sentAt < r.changedAt:
		due = true
	case contradicts, r.isDisputed:
		due = age >= reportInterval
	case len(r.Unreached) > 0 && now.Sub(r.changedAt) < quietInterval: // the first ones may have been lost
		due = age >= reportInterval
	case len(r.Unreached) > 0:
		due = age >= quietInterval
	}
	if due {
		l.sentAt = now
	}
	return due
}
