package pusher

import (
	"context"
	"hash/crc32"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/push"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// restoredText explains the state of a subscription that was restored from a backup.
const restoredText = "restored or recovered from a backup; set the push URL and signing secret again to resume"

// Status describes a subscription's delivery, or returns nil if this node is not responsible for it.
func (p *Pusher) Status(ctx context.Context, id model.SubscriptionID) *tapedeckv1.PushStatus {
	led, _ := p.assigned(ctx)
	for _, s := range led {
		if s.ID == id {
			status, _ := p.describe(s)
			return status
		}
	}
	return nil
}

// BlockedBy returns why this node cannot push a subscription that it coordinates, or "" if nothing blocks it.
func (p *Pusher) BlockedBy(s *model.Subscription) string {
	if s.Settings.Push.URL == "" {
		return ""
	}
	if status, _ := p.describe(s); status.GetState() == tapedeckv1.PushState_PUSH_STATE_BLOCKED {
		return status.GetReason()
	}
	return ""
}

func (p *Pusher) describe(s *model.Subscription) (*tapedeckv1.PushStatus, push.Status) {
	var status push.Status
	var began time.Time
	p.mu.Lock()
	if r := p.runners[s.ID]; r != nil && r.sub.Settings == s.Settings {
		r.mu.Lock()
		status, began = r.status, r.began
		r.mu.Unlock()
	}
	p.mu.Unlock()
	at := func(t model.Mono) *timestamppb.Timestamp { return timestamppb.New(began.Add(time.Duration(t))) }
	out := &tapedeckv1.PushStatus{Node: string(p.cfg.Engine.ID()), State: tapedeckv1.PushState_PUSH_STATE_BLOCKED,
		LastError: status.LastError, InFlight: uint32(status.InFlight)}
	if status.LastError != "" {
		out.LastErrorTime = at(status.LastErrorAt)
	}
	if status.Requests[push.Accepted] > 0 {
		out.LastSuccessTime = at(status.LastAcceptedAt)
	}
	switch {
	case s.Settings.Push.Restored:
		out.Reason = restoredText
	case !p.enabled():
		out.Reason = p.offText()
	case status.Blocked != "":
		out.Reason = status.Blocked
	case began.IsZero():
		out.State, out.Reason = tapedeckv1.PushState_PUSH_STATE_UNSPECIFIED, "the worker is starting"
	case status.Paused:
		out.State, out.NextProbeTime = tapedeckv1.PushState_PUSH_STATE_PAUSED, at(status.NextRequest)
	case status.Failing:
		out.State = tapedeckv1.PushState_PUSH_STATE_FAILING
	default:
		out.State = tapedeckv1.PushState_PUSH_STATE_ACTIVE
	}
	return out, status
}

// Collect reports the metrics of push delivery.
func (p *Pusher) Collect(to engine.Sink) {
	to.Gauge("tapedeck_push_allowlist_checksum", "Checksum of --push-allow, or 0 if push is off.")(
		float64(crc32.ChecksumIEEE([]byte(strings.Join(p.Allowlist(), ",")))))
	to.Gauge("tapedeck_push_waiting", "Push subscriptions that wait for a connection or for memory.")(
		float64(p.pool.queued.Load()))
	to.Gauge("tapedeck_push_idle", "Push subscriptions that wait for new messages.")(float64(p.idle.Load()))
	requests := to.Counter("tapedeck_push_requests_total", "Completed push requests.", "subscription", "result")
	inFlight := to.Gauge("tapedeck_push_in_flight", "Push requests that await a response.", "subscription")
	stopped := to.Gauge("tapedeck_push_stopped", "1 if push delivery is paused or blocked.", "subscription")
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	led, _ := p.assigned(ctx)
	for _, s := range led {
		described, status := p.describe(s)
		for result, name := range [...]string{push.Accepted: "accepted", push.Rejected: "rejected",
			push.Unavailable: "unavailable", push.Ambiguous: "ambiguous"} {
			requests(float64(status.Requests[result]), s.Ref(), name)
		}
		inFlight(float64(status.InFlight), s.Ref())
		stopped(engine.One(status.Paused || described.GetState() == tapedeckv1.PushState_PUSH_STATE_BLOCKED), s.Ref())
	}
}
