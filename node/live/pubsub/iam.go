package pubsub

import (
	"context"
	"errors"
	"slices"
	"strings"

	"cloud.google.com/go/iam/apiv1/iampb"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// testIamPermissions returns the requested permissions that the caller's rules grant. As in Google's
// service, a resource that does not exist has none.
func (s *server) testIamPermissions(
	ctx context.Context, req *iampb.TestIamPermissionsRequest,
) (*iampb.TestIamPermissionsResponse, error) {
	if slices.ContainsFunc(req.GetPermissions(), func(p string) bool { return strings.Contains(p, "*") }) {
		return nil, model.Invalid("permissions", "must not contain wildcards")
	}
	kind := topics
	for _, c := range []collection{subscriptions, snapshots} {
		if strings.Contains(req.GetResource(), "/"+string(c)+"/") {
			kind = c
		}
	}
	out := &iampb.TestIamPermissionsResponse{}
	found, err := s.lookup(ctx, "resource", req.GetResource(), kind) // also refreshes this node's rules
	if e, ok := errors.AsType[*model.Error](err); ok && (e.Code == model.NotFound || e.Code == model.PermissionDenied) {
		return out, nil
	} else if err != nil {
		return nil, err
	}
	rules, failure := s.backend.Rules(ctx)
	if failure != nil {
		return nil, failure
	}
	granted := grantedVerbs(rules, kind, found)
	for _, permission := range req.GetPermissions() {
		if verb, ok := strings.CutPrefix(permission, "pubsub."+string(kind)+"."); ok && granted[verb] {
			out.Permissions = append(out.Permissions, permission)
		}
	}
	return out, nil
}

// grantedVerbs returns the last parts of Google's permissions on a resource that the caller can see.
func grantedVerbs(rules auth.Rules, kind collection, found *call.LookupResult) map[string]bool {
	resource := found.Topic.Name
	if kind != topics {
		resource = found.Subscription.Ref()
	}
	manage, consume := rules.Allow(auth.Manage, resource), rules.Allow(auth.Consume, resource)
	verbs := map[string]bool{"get": true, "update": manage, "delete": manage}
	switch kind {
	case topics:
		verbs["publish"] = rules.Allow(auth.Publish, resource)
		verbs["attachSubscription"] = manage || slices.ContainsFunc(rules, func(r auth.Rule) bool {
			return r.Permission == auth.Manage && strings.HasPrefix(r.Resource, resource+"/")
		})
	case subscriptions:
		verbs["consume"] = consume
	case snapshots:
		verbs["seek"] = true // needs only the right to read the snapshot's cursors
	}
	return verbs
}
