package apptest

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

const (
	// connectLimit is how long the faults wait for a restarted application to send its first request.
	connectLimit = time.Minute
	// rejoinLimit is how long they then wait for its first message. It exceeds the session timeout of a
	// subscription. It is short, because a member without partitions never gets a message.
	rejoinLimit = 15 * time.Second
)

// appState is how far an application has come since its last start or crash.
type appState int

const (
	appStarting  appState = iota // it has sent no request
	appConnected                 // it has neither received nor published a message
	appWorking
	appFinished // it has returned nil, and does not restart
)

// appProgress is guarded by Cluster.mu. Its times are those of the event log.
type appProgress struct {
	state     appState
	since     time.Duration // of the state
	startedAt time.Duration // of the current instance; in the future while a restart is due

	// The other fields cover all instances.
	hasWorked                        bool
	hasPassedPoint, hasMetPointFault bool
	endedByItself                    bool // it has returned nil before the end of the test
	failures                         int  // exits with an error
	lastError                        error
	// The longest lives of the instances that have failed, and of the others.
	longestFailed, longestHealthy time.Duration
}

// hasRecovered reports whether a program that does without the cluster has got past its failures.
func (p *appProgress) hasRecovered() bool {
	hasOutlivedFailures := p.longestHealthy > 2*p.longestFailed+restartDelay
	return p.endedByItself || (p.hasPassedPoint && hasOutlivedFailures)
}

// notePoint records that the program has reached a statement, call or crash point. That counts as work only for a
// program without messages: a consumer opens its database long before it gets its partitions.
func (p *appProgress) notePoint() {
	p.hasPassedPoint = true
	if !p.hasWorked {
		p.state = appWorking
	}
}

// needsTime reports whether the application is still expected to get to work.
func (p *appProgress) needsTime(now time.Duration) bool {
	switch p.state {
	case appStarting:
		return now-p.since < connectLimit
	case appConnected:
		return now-p.since < rejoinLimit
	}
	return false
}

// noteEnd records that an application's instance has ended. failure is nil unless it has failed by itself.
func (c *Cluster) noteEnd(a *app, next appState, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a.state = next
	a.since = c.log.now()
	a.endedByItself = next == appFinished && c.ctx.Err() == nil
	if life := a.since - a.startedAt; failure == nil {
		a.longestHealthy = max(a.longestHealthy, life)
	} else {
		a.longestFailed = max(a.longestFailed, life)
		a.failures++
		a.lastError = failure
	}
	a.startedAt = a.since + restartDelay
}

// noteRequest records the progress that a successful request shows.
func (c *Cluster) noteRequest(host string, arrived time.Duration, request call.Client, result call.ClientResult) {
	if host == rebalanceHost {
		return
	}
	hasMessages := carriesMessages(request, result)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasTraffic = c.hasTraffic || hasMessages
	i := slices.IndexFunc(c.apps, func(a *app) bool { return a.host == host })
	// A long poll of a dead instance can end after the restart.
	if i < 0 || arrived < c.apps[i].startedAt {
		return
	}
	switch a := c.apps[i]; {
	case hasMessages:
		a.state = appWorking
		a.hasWorked = true
	case a.state == appStarting:
		a.state = appConnected
		a.since = c.log.now()
	}
}

func carriesMessages(request call.Client, result call.ClientResult) bool {
	switch request.(type) {
	case *call.Publish, *call.PublishBatch:
		return true
	case *call.Pull, *call.Fetch:
		return !isEmptyRead(result)
	}
	return false
}

// isReadyForFaults reports whether the program has begun to work, and none of its applications is restarting.
// It requires c.mu.
func (c *Cluster) isReadyForFaults() bool {
	if len(c.apps) == 0 {
		return c.hasTraffic
	}
	now := c.log.now()
	hasBegun := slices.ContainsFunc(c.apps, func(a *app) bool { return a.hasWorked })
	isRestarting := slices.ContainsFunc(c.apps, func(a *app) bool { return a.hasWorked && a.needsTime(now) })
	return hasBegun && !isRestarting
}

// isStartingUp reports whether a crash would only interrupt an application's start.
func (c *Cluster) isStartingUp(a *app) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return a.needsTime(c.log.now())
}

// hasFinished reports whether an application has returned nil.
func (c *Cluster) hasFinished(a *app) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return a.state == appFinished
}

// allAppsHaveWorked reports whether there are applications, and each has received or published a message.
func (c *Cluster) allAppsHaveWorked() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.apps) > 0 && !slices.ContainsFunc(c.apps, func(a *app) bool { return !a.hasWorked })
}
