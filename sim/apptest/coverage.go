package apptest

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

const (
	// faultAftermath is how long a fault still counts after its end. Elections and reconnections take that long.
	faultAftermath = 5 * time.Second
	// killLatency is the most time between an ack and the kill that it triggers.
	killLatency = 100 * time.Millisecond
)

// period is the time of a fault: a closed interval of the event log's time.
type period struct {
	from, to time.Duration
	target   string // a host, or ""
}

// logFault logs a fault that has taken effect, and that lasts for the given time or until Heal.
func (c *Cluster) logFault(mark, host string, lasts time.Duration, format string, args ...any) {
	c.log.event(mark, host, format, args...)
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.log.now()
	c.faultPeriods = append(c.faultPeriods, period{from: now, to: now + lasts + faultAftermath, target: host})
}

// endFaultPeriods keeps traffic that begins after Heal from counting as tested.
func (c *Cluster) endFaultPeriods() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.log.now()
	for i := range c.faultPeriods {
		c.faultPeriods[i].to = min(c.faultPeriods[i].to, now)
	}
}

// position identifies a stored message.
type position struct {
	topic     string
	partition model.Partition
	offset    model.Offset
}

// hostTraffic describes the messages that a host has published or received.
type hostTraffic struct {
	first    time.Duration
	metFault bool
}

// role is what a service does during a run.
type role struct {
	publishes bool
	readers   []string // see exchange.reader
}

func findRoles(exchanges []exchange, services []string) map[string]*role {
	roles := map[string]*role{}
	for _, host := range services {
		roles[host] = &role{}
	}
	for i := range exchanges {
		x := &exchanges[i]
		r := roles[x.client]
		if r == nil {
			continue
		}
		r.publishes = r.publishes || x.op.Publish != nil
		isRead := x.op.Pull != nil || x.op.Fetch != nil
		if isRead && !slices.Contains(r.readers, x.reader()) {
			r.readers = append(r.readers, x.reader())
		}
	}
	return roles
}

// coverage measures how much of the traffic the faults have met.
type coverage struct {
	appreplay.Coverage
	faults      []period
	services    map[string]*role
	hosts       map[string]*hostTraffic
	publishedAt map[position]time.Duration
	readers     map[position][]string
	uncounted   unacked // the deliveries that no fault has met so far
}

func measureCoverage(exchanges []exchange, faults []period, services []string) *coverage {
	v := &coverage{faults: faults, hosts: map[string]*hostTraffic{}, publishedAt: map[position]time.Duration{},
		readers: map[position][]string{}, uncounted: unacked{}, services: findRoles(exchanges, services)}
	v.Faults = len(faults)
	for i := range exchanges {
		switch x := &exchanges[i]; {
		case x.client == rebalanceHost:
		case x.op.Ack != nil:
			v.addAck(x)
		case x.op.Outcome != checker.OutcomeOK:
		case x.op.Publish != nil:
			v.addPublish(x)
		default:
			for _, r := range receiptsOf(x) {
				v.addDelivery(x, r)
			}
		}
	}
	return v
}

func (v *coverage) overlapsFault(host string, from, to time.Duration) bool {
	return slices.ContainsFunc(v.faults, func(fault period) bool {
		return fault.from <= to && from < fault.to && v.canAffect(fault, host)
	})
}

// canAffect is false for the fault of another service, unless that publishes or shares the host's messages.
func (v *coverage) canAffect(fault period, host string) bool {
	target, own := v.services[fault.target], v.services[host]
	if target == nil || own == nil || target == own {
		return true
	}
	isShared := func(reader string) bool { return slices.Contains(own.readers, reader) }
	return target.publishes || slices.ContainsFunc(target.readers, isShared)
}

// noteMessage returns the traffic of the exchange's client.
func (v *coverage) noteMessage(x *exchange) *hostTraffic {
	if v.hosts[x.client] == nil {
		v.hosts[x.client] = &hostTraffic{first: x.end}
	}
	return v.hosts[x.client]
}

func (v *coverage) addPublish(x *exchange) {
	p := x.op.Publish
	host := v.noteMessage(x)
	for i := range p.Messages {
		v.publishedAt[position{p.Topic, p.Partition, p.Offset + model.Offset(i)}] = x.end
	}
	if v.overlapsFault(x.client, x.start, x.end) {
		v.Published += len(p.Messages)
		host.metFault = true
	}
}

// addDelivery also counts a message that a fault has held up until after Heal, unless its reader started that late.
func (v *coverage) addDelivery(x *exchange, r receipt) {
	host, at := v.noteMessage(x), r.position
	publishedAt, isKnown := v.publishedAt[at]
	if !isKnown {
		publishedAt = x.end // such as a dead letter
	}
	if v.overlapsFault(x.client, max(publishedAt, host.first), x.end) {
		v.Delivered++
		host.metFault = true
	} else {
		v.uncounted.add(r)
	}
	if slices.Contains(v.readers[at], x.reader()) {
		v.Redelivered++
	} else {
		v.readers[at] = append(v.readers[at], x.reader())
	}
}

// addAck counts the messages that met a fault between their delivery and this ack. The ack's own time will not do:
// a fault can keep it from reaching any node until much later.
func (v *coverage) addAck(x *exchange) {
	for _, r := range v.uncounted.take(x) {
		switch {
		case v.overlapsFault(r.host, r.at, x.end+killLatency):
			v.Delivered++
			v.hosts[r.host].metFault = true
		case !x.hasSucceeded():
			v.uncounted.add(r)
		}
	}
}

// addPointFault counts a fault that has struck a program at a commit, call or crash point.
func (v *coverage) addPointFault(host string) {
	if v.hosts[host] == nil {
		v.hosts[host] = &hostTraffic{}
	}
	v.hosts[host].metFault = true
}

func (v *coverage) hasMetFault(host string) bool {
	return v.hosts[host] != nil && v.hosts[host].metFault
}

// whyUntested explains why the faults have tested nothing, or returns "". If there are applications, only their
// traffic counts. With each, every one of them that handles messages must have met a fault.
func (v *coverage) whyUntested(apps []string, each bool) string {
	const advice = "keep messages flowing for longer"
	if len(v.hosts) == 0 {
		return "no client has published or received a message"
	}
	if len(apps) == 0 {
		for _, host := range v.hosts {
			if host.metFault {
				return ""
			}
		}
		return fmt.Sprintf("no fault met a message (%d took effect); %s", v.Faults, advice)
	}
	active := slices.DeleteFunc(slices.Clone(apps), func(host string) bool { return v.hosts[host] == nil })
	if len(active) == 0 {
		return "no service has published or received a message"
	}
	untested := slices.DeleteFunc(slices.Clone(active), v.hasMetFault)
	isEnough := len(untested) == 0 || (!each && len(untested) < len(active))
	if isEnough {
		return ""
	}
	return fmt.Sprintf("no fault met the messages of %s, which handled its first at %.1fs; %s", untested[0],
		v.hosts[untested[0]].first.Seconds(), advice)
}
