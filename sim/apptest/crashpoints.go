package apptest

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

var crashPointKinds = []Fault{CrashAfterDelivery, CrashBeforeAck, CrashAfterAck, CrashBeforePublish, CrashAfterPublish}

// crashPoint arms a fault that waits for a request of any function started with Go.
func (f injection) crashPoint() {
	c, armed := f.Cluster, &f.Fault
	c.mu.Lock()
	c.armed = append(c.armed, armed)
	c.mu.Unlock()
	sleep(f.healed, f.For)
	c.mu.Lock()
	c.armed = slices.DeleteFunc(c.armed, func(other *appreplay.Fault) bool { return other == armed })
	c.mu.Unlock()
}

// trigger crashes the application on host if a fault of the kind is armed. A delivery goes on
// meanwhile, and other requests wait for the crash.
func (c *Cluster) trigger(kind Fault, host string) bool {
	c.mu.Lock()
	app := slices.IndexFunc(c.apps, func(a *app) bool { return a.host == host })
	at := slices.IndexFunc(c.armed, func(f *appreplay.Fault) bool { return f.Kind == string(kind) })
	if app < 0 || at < 0 {
		c.mu.Unlock()
		return false
	}
	a, delay := c.apps[app], c.armed[at].After
	c.armed = slices.Delete(c.armed, at, at+1)
	c.mu.Unlock()
	if kind == CrashAfterDelivery {
		time.AfterFunc(delay, func() { a.crash(kind) })
	} else {
		time.Sleep(delay)
		a.crash(kind)
	}
	return true
}

// crashPoints returns the kinds of faults that strike before and after a request.
func crashPoints(request call.Client) (before, after Fault) {
	switch q := request.(type) {
	case *call.Pull, *call.Fetch:
		return "", CrashAfterDelivery
	case *call.Ack:
		return CrashBeforeAck, CrashAfterAck
	case *call.CommitOffsets:
		if !q.Delete {
			return CrashBeforeAck, CrashAfterAck
		}
	case *call.Publish, *call.PublishBatch:
		return CrashBeforePublish, CrashAfterPublish
	}
	return "", ""
}

// isEmptyRead reports whether a result is that of a pull or fetch without messages.
func isEmptyRead(result call.ClientResult) bool {
	switch r := result.(type) {
	case *call.PullResult:
		return len(r.Ranges) == 0
	case *call.FetchResult:
		return len(r.Batches) == 0
	}
	return false
}

// serve executes a client's request at a node, with the faults that concern it.
func (c *Cluster) serve(via route, request call.Client, handle func() (call.ClientResult, *model.Error),
) (call.ClientResult, *model.Error) {
	c.announceJoin(via.client, request)
	before, after := crashPoints(request)
	arrived := c.log.now()
	var dropped bool
	if before != "" {
		dropped = c.trigger(before, via.client)
	}
	if isAck := before == CrashBeforeAck; isAck && !dropped {
		dropped = c.history.lostAcks.strike()
	}
	if dropped {
		c.history.drop(via, arrived, request)
		return nil, lost("request")
	}
	stored := c.applyProducerAlias(via.client, request)
	result, err := c.history.record(via, request, handle)
	if err == nil {
		stored()
		c.noteRequest(via.client, arrived, request, result)
	}
	if after != "" && err == nil && !isEmptyRead(result) {
		c.trigger(after, via.client)
	}
	return result, err
}
