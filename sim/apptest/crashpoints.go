package apptest

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

var crashPointKinds = []Fault{CrashAfterDelivery, CrashBeforeAck, CrashAfterAck, CrashBeforePublish, CrashAfterPublish}

// armedFault is a fault that waits for a request or a point.
type armedFault struct {
	injection
	skipsLeft int
}

// arm lets the fault wait for its duration.
func (f injection) arm() {
	c, armed := f.Cluster, &armedFault{f, f.Skip}
	c.mu.Lock()
	c.armed = append(c.armed, armed)
	c.mu.Unlock()
	sleep(f.healed, f.For)
	c.mu.Lock()
	c.armed = slices.DeleteFunc(c.armed, func(other *armedFault) bool { return other == armed })
	c.mu.Unlock()
}

// takeArmed disarms and returns the fault that strikes a program at a request or point, or nil. It requires c.mu.
func (c *Cluster) takeArmed(kind Fault, host, point string) *injection {
	for i, f := range c.armed {
		isTarget := f.Target == "" || f.Target == host
		if f.Kind != string(kind) || !isTarget || !strings.HasPrefix(point, f.Point) {
			continue
		}
		if f.skipsLeft > 0 {
			f.skipsLeft--
			continue
		}
		c.armed = slices.Delete(c.armed, i, i+1)
		return &f.injection
	}
	return nil
}

// trigger crashes the application on host if a fault of the kind is armed. A delivery goes on
// meanwhile, and other requests wait for the crash.
func (c *Cluster) trigger(kind Fault, host string) bool {
	a := c.findApp(host)
	if a == nil || a.current.Load() == nil {
		return false
	}
	c.mu.Lock()
	f := c.takeArmed(kind, host, "")
	c.mu.Unlock()
	if f == nil {
		return false
	}
	if kind == CrashAfterDelivery {
		time.AfterFunc(f.After, func() { f.crash(a) })
	} else {
		time.Sleep(f.After)
		f.crash(a)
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
