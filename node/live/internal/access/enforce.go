package access

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
)

// anyPrincipal requires only a valid credential.
const anyPrincipal auth.Permission = 0

// openRoute reports whether a pattern of the server's mux is a health check or a static asset.
func openRoute(pattern string) bool {
	switch strings.TrimPrefix(pattern, "GET ") {
	case "/healthz", "/livez", "/readyz", "/" + admission.HealthService + "/", "/console", "/console/":
		return true
	}
	return false
}

// routePermission returns the permission for a pattern that is neither open nor an RPC.
func routePermission(pattern string) auth.Permission {
	switch {
	case pattern == "GET /metrics":
		return auth.Monitor
	case pattern == "/", pattern == callnet.Path, strings.HasPrefix(pattern, "/grpc.reflection."):
		return anyPrincipal
	}
	return auth.Admin
}

// CheckProcedure runs before an RPC's handler, which could otherwise respond without a call to the
// gateway. An RPC needs the admin permission unless it is listed or belongs to an adapter.
func (g *Guard) CheckProcedure(ctx context.Context, procedure string, adapted bool) *model.Error {
	if g.auth == nil {
		return nil
	}
	service, method, _ := strings.Cut(procedure[1:], "/")
	switch {
	case SessionOf(ctx) == nil:
		return model.Errorf(model.Unauthenticated, "the request was not authenticated")
	case procedure == tapedeckv1connect.AdminServiceGetClusterProcedure: // for identity_only
		return g.CheckAccess(ctx, anyPrincipal, method)
	case service == tapedeckv1connect.PubSubServiceName, service == tapedeckv1connect.AdminServiceName,
		service == tapedeckv1connect.ScheduleServiceName, service == tapedeckv1connect.RedriveServiceName,
		service == tapedeckv1connect.GroupServiceName, service == tapedeckv1connect.GroupOffsetServiceName,
		service == tapedeckv1connect.TailServiceName, service == tapedeckv1connect.DeliveryServiceName,
		service == tapedeckv1connect.DeadLetterServiceName,
		procedure == tapedeckv1connect.ClusterServiceGetRebalanceProcedure,
		procedure == tapedeckv1connect.RecoveryServiceListLossesProcedure,
		procedure == tapedeckv1connect.AuthServiceWhoAmIProcedure, adapted:
		return nil // the gateway checks the call
	}
	return g.CheckAccess(ctx, auth.Admin, method)
}

// CheckAccess requires a cluster-wide permission of the request's caller.
func (g *Guard) CheckAccess(ctx context.Context, p auth.Permission, action string) *model.Error {
	s := SessionOf(ctx)
	// Builtin callers must also get metrics from a node that has no catalog yet.
	if s == nil || s.Builtin != 0 && !s.withdrawn() && (s.Builtin == auth.Admin || s.Builtin == p || p == anyPrincipal) {
		return nil
	}
	_, err := g.Ask(ctx, &call.CheckAccess{Permission: p, Action: action}, 0)
	return err
}

// Ask runs a call as the caller in ctx. All transports pass through it. wait is the duration of a long poll.
func (g *Guard) Ask(ctx context.Context, c call.Client, wait time.Duration) (call.ClientResult, *model.Error) {
	s := SessionOf(ctx)
	if s == nil {
		return g.engine.Submit(ctx, c, wait)
	}
	if s.withdrawn() {
		return nil, g.Refuse(ctx, c, auth.InvalidToken())
	}
	guarded := &call.Authenticated{Caller: s.Caller, Call: c, Now: WallNow(), MaxLag: g.auth.maxLag}
	result, err := g.engine.Submit(ctx, guarded, wait)
	mayHaveWaited := wait > 0 || call.PropertiesOf(c).Wait() > 0
	if mayHaveWaited && s.withdrawn() {
		result, err = nil, auth.InvalidToken()
	}
	if err != nil || call.PropertiesOf(c).Audited() {
		g.auth.record(s, c, cmp.Or(err, partialFailure(result)))
	}
	if err != nil && err.Field == "publish_quota" && g.OnPublishThrottle != nil {
		g.OnPublishThrottle(call.ClientInfo{Address: s.remote, Principal: s.Principal}, err)
	}
	return result, err
}

// Peek is Ask for a read that only adds to the response of another call. The caller has not asked for it, so a denial
// is neither audited nor counted.
func (g *Guard) Peek(ctx context.Context, c call.Client) (call.ClientResult, *model.Error) {
	if s := SessionOf(ctx); s != nil {
		c = &call.Authenticated{Caller: s.Caller, Call: c, Now: WallNow(), MaxLag: g.auth.maxLag}
	}
	return g.engine.Submit(ctx, c, 0)
}

// reasonPartial marks the audit record of a call that succeeded, but left out some of its changes.
const reasonPartial model.Reason = "SOME_OFFSETS_REFUSED"

// partialFailure returns the error to record for a successful call, or nil.
func partialFailure(result call.ClientResult) *model.Error {
	committed, ok := result.(*call.OffsetsCommitted)
	if !ok || cmp.Or(committed.Errs...) == nil {
		return nil
	}
	return &model.Error{Code: model.FailedPrecondition, Reason: reasonPartial}
}

// Refuse records that a call of the caller in ctx fails without reaching the gateway, as Ask would
// have. It returns err.
func (g *Guard) Refuse(ctx context.Context, c call.Client, err *model.Error) *model.Error {
	if s := SessionOf(ctx); s != nil {
		g.auth.record(s, c, err)
	}
	return err
}

// RecordFailedLogin records a login that fails before Login gets its credential.
func (g *Guard) RecordFailedLogin(remote, action, reason string) {
	if g.auth != nil {
		err := model.Errorf(model.Unauthenticated, "%s", reason)
		g.auth.record(&session{remote: remote}, &call.CheckAccess{Action: action}, err)
	}
}

// AskAs runs a call of the node itself with a principal's permissions and quota. The call is
// unrestricted if the principal is empty or authentication is off.
func (g *Guard) AskAs(ctx context.Context, principal string, c call.Client, wait time.Duration,
) (call.ClientResult, *model.Error) {
	if g.auth != nil && principal != "" {
		c = &call.Authenticated{Caller: auth.Caller{Principal: principal}, Call: c, Now: WallNow(), MaxLag: g.auth.maxLag}
	}
	return g.engine.Submit(ctx, c, wait)
}

// record counts and audits a call that failed or is a change.
func (a *authenticator) record(s *session, c call.Client, err *model.Error) {
	r := auditRecord{Event: auditChange, Principal: s.Principal, TokenID: s.TokenID, Remote: s.remote}
	if err != nil {
		// Only the messages of denials are logged. Others can quote a filter.
		switch r.Error = strings.TrimSpace(connect.Code(err.Code).String() + " " + string(err.Reason)); {
		case err.Code == model.Unauthenticated:
			r.Event, r.Error = auditUnauthenticated, err.Message
		case err.Code == model.PermissionDenied:
			r.Event, r.Error = auditDenied, err.Message
		case err.Reason == model.ReasonThrottled && err.Field != "":
			a.refusals.WithLabelValues(err.Field).Inc()
		case err.Code == model.InvalidArgument:
			return // nothing changed, and the arguments are arbitrary text
		}
	}
	if r.Event != auditChange {
		a.refusals.WithLabelValues(string(r.Event)).Inc()
	} else if !call.PropertiesOf(c).Audited() {
		return
	}
	r.Action, r.Detail = describeForAudit(c)
	a.audit.Write(r)
}

// Enabled reports whether authentication is on.
func (g *Guard) Enabled() bool { return g.auth != nil }

// Admit authenticates a request for a pattern of the server's mux, unless that route is open, and
// returns the request with its session. It leaves the permissions of RPCs to CheckProcedure.
func (g *Guard) Admit(w http.ResponseWriter, r *http.Request, pattern string, isRPC bool,
) (*http.Request, *model.Error) {
	peer := admission.RequestKind(r.URL.Path) == connlimit.Peer
	if g.auth == nil || openRoute(pattern) && !peer || peer && tlsnet.IdentityOf(r.Context()).Node != "" {
		return r, nil
	}
	s, err := g.auth.authenticate(r)
	if err == nil && peer {
		err = model.Errorf(model.PermissionDenied, "this route requires a node certificate")
	} else if err == nil {
		if err = g.auth.claimConnection(r.Context(), s); err != nil {
			w.Header().Set("Connection", "close")
		}
	}
	r = r.WithContext(s.attach(r.Context()))
	if err != nil {
		g.auth.record(s, &call.CheckAccess{Action: pattern}, err)
	} else if !isRPC {
		err = g.CheckAccess(r.Context(), routePermission(pattern), pattern)
	}
	return r, err
}

// Login authenticates a connection that does not carry HTTP, by its certificate if token is nil.
// ctx must come from the ConnContext functions of tlsnet and connlimit. The result carries the session.
func (g *Guard) Login(ctx context.Context, remote string, token *string, action string,
) (context.Context, *model.Error) {
	if g.auth == nil {
		return ctx, nil
	}
	s := &session{remote: remote}
	err := g.auth.identify(ctx, s, token)
	if err == nil {
		err = g.auth.claimConnection(ctx, s)
	}
	if err != nil {
		g.auth.record(s, &call.CheckAccess{Action: action}, err)
		return nil, err
	}
	return s.attach(ctx), nil
}

func (a *authenticator) claimConnection(ctx context.Context, s *session) *model.Error {
	limit := a.policy.Load().QuotaOf(s.Caller).Connections
	if conn := connlimit.FromContext(ctx); conn == nil || conn.Claim(s.Principal, int(limit)) {
		return nil
	}
	err := model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, connlimit.Grace,
		"principal %q has reached its quota of %d connections to this node", s.Principal, limit)
	err.Field = "connection_quota"
	return err
}
