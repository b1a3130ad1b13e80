package kafkaapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// Limits of a DeleteAcls request, in which each filter is compared with every rule.
const (
	maxACLFilters = 1000
	maxACLMatches = 20_000
)

var errTooManyMatches = kafka.Errorf(kafka.InvalidRequest,
	"a request can have %d filters that match %d ACLs; nothing was deleted for this filter", maxACLFilters, maxACLMatches)

// mayChangeACLs returns the error for all entries of a request, if any.
func (r *request) mayChangeACLs() *kafka.Error {
	guard := r.server.node.Guard
	if !guard.Enabled() {
		return errSecurityDisabled
	}
	if err := guard.CheckAccess(r.ctx, auth.KafkaAlter, r.header.key.Name()); err != nil {
		return clusterError(r.checkSession(err))
	}
	return nil
}

func (r *request) changeRule(op auth.Op, rule auth.Rule) *model.Error {
	return r.change(&call.ChangePolicy{Change: auth.Change{Op: op, Rule: rule}})
}

func (r *request) createACLs(req *kmsg.CreateACLsRequest, resp *kmsg.CreateACLsResponse) {
	refusal := r.mayChangeACLs()
	create := func(acl *kmsg.CreateACLsRequestCreation) *kafka.Error {
		if refusal != nil {
			return refusal
		}
		rule, invalid := ruleOfACL(acl)
		if invalid != nil {
			return invalid
		}
		return clusterError(r.changeRule(auth.GrantPermission, rule))
	}
	resp.Results = make([]kmsg.CreateACLsResponseResult, len(req.Creations))
	parallel(len(req.Creations), func(i int) {
		out := &resp.Results[i]
		out.ErrorCode, out.ErrorMessage = r.fail(create(&req.Creations[i]))
	})
	if refusal == nil {
		r.server.node.Guard.AwaitPolicy(r.ctx)
	}
}

// listedACL is one ACL as DescribeAcls shows it.
type listedACL struct {
	pattern
	principal string
	operation kmsg.ACLOperation
}

// matchedACL is an ACL and the rule that causes it.
type matchedACL struct {
	listedACL
	rule auth.Rule
}

func (r *request) deleteACLs(req *kmsg.DeleteACLsRequest, resp *kmsg.DeleteACLsResponse) {
	resp.Results = make([]kmsg.DeleteACLsResponseResult, len(req.Filters))
	grants, refusal := r.grantsToDelete()
	if refusal != nil {
		for i := range resp.Results {
			resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = r.fail(refusal)
		}
		return
	}

	matches := make([][]matchedACL, len(req.Filters))
	room := maxACLMatches
	for i, f := range req.Filters {
		out := &resp.Results[i]
		filter := &kmsg.DescribeACLsRequest{ResourceType: f.ResourceType, ResourceName: f.ResourceName,
			ResourcePatternType: f.ResourcePatternType, Principal: f.Principal, Host: f.Host,
			Operation: f.Operation, PermissionType: f.PermissionType}
		if hasUnknownElement(filter) {
			out.ErrorCode, out.ErrorMessage = r.fail(errUnknownElement)
			continue
		}
		if i < maxACLFilters && room >= 0 {
			matches[i] = matchACLs(filter, grants)
			room -= len(matches[i])
		}
		if i >= maxACLFilters || room < 0 {
			matches[i] = nil
			out.ErrorCode, out.ErrorMessage = r.fail(errTooManyMatches)
		}
	}

	failures := r.revokeACLs(matches)
	for i := range matches {
		for _, m := range matches[i] {
			out := kmsg.DeleteACLsResponseResultMatchingACL{ResourceType: m.kind, ResourceName: m.name,
				ResourcePatternType: m.patternType(), Principal: m.principal, Host: wildcard,
				Operation: m.operation, PermissionType: kmsg.ACLPermissionTypeAllow}
			out.ErrorCode, out.ErrorMessage = r.fail(failures[m.rule])
			result := &resp.Results[i]
			result.MatchingACLs = append(result.MatchingACLs, out)
			// confluent-kafka drops the errors of matches, and would report the ACL as deleted.
			if result.ErrorCode == 0 {
				result.ErrorCode, result.ErrorMessage = out.ErrorCode, out.ErrorMessage
			}
		}
	}
	r.server.node.Guard.AwaitPolicy(r.ctx)
}

func (r *request) grantsToDelete() ([]grant, *kafka.Error) {
	if refusal := r.mayChangeACLs(); refusal != nil {
		return nil, refusal
	}
	policy, err := submit[*auth.Policy](r.ctx, r, &call.GetPolicy{}, 0)
	if err != nil {
		return nil, clusterError(err)
	}
	return grantsOf(policy.Rules), nil
}

// matchACLs returns each ACL that a filter matches once. If both a stored ACL and a native rule cause it, the
// former is the one to delete.
func matchACLs(filter *kmsg.DescribeACLsRequest, grants []grant) (matches []matchedACL) {
	places := map[listedACL]int{}
	for _, g := range grants {
		if !g.matches(filter) {
			continue
		}
		for op := kmsg.ACLOperationAll; op <= kmsg.ACLOperationIdempotentWrite; op++ {
			isWanted := filter.Operation == kmsg.ACLOperationAny || filter.Operation == op
			if !isWanted || g.allowed&(1<<op) == 0 {
				continue
			}
			acl := listedACL{g.pattern, g.principal, op}
			if place, isKnown := places[acl]; !isKnown {
				places[acl] = len(matches)
				matches = append(matches, matchedACL{acl, g.rule})
			} else if g.rule.Permission.IsKafka() {
				matches[place].rule = g.rule
			}
		}
	}
	return matches
}

// revokeACLs returns the outcome for each matched rule.
func (r *request) revokeACLs(matches [][]matchedACL) map[auth.Rule]*kafka.Error {
	failures := map[auth.Rule]*kafka.Error{}
	var stored []auth.Rule
	for _, ofFilter := range matches {
		for _, m := range ofFilter {
			if _, isKnown := failures[m.rule]; isKnown {
				continue
			}
			if m.rule.Permission.IsKafka() {
				failures[m.rule] = nil
				stored = append(stored, m.rule)
				continue
			}
			// Without an error, the operator would believe that the access has ended.
			failures[m.rule] = kafka.Errorf(kafka.PolicyViolation,
				"this ACL shows the native rule %q, which only tapedeck acl revoke removes", m.rule)
		}
	}
	errs := make([]*model.Error, len(stored))
	parallel(len(stored), func(i int) { errs[i] = r.changeRule(auth.RevokePermission, stored[i]) })
	for i, err := range errs {
		if err != nil && err.Code != model.NotFound { // another request may have deleted it
			failures[stored[i]] = clusterError(err)
		}
	}
	return failures
}
