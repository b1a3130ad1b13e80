package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
)

// Properties answers questions about one call from the table of calls. For a value that is not in the
// table it gives the safe answer: the call writes, waits, is not repeatable, needs the admin
// permission and is audited.
type Properties struct {
	row  *row
	call any
}

// undeclared has the safe answers.
var undeclared = &row{effect: writes, repeatable: never, wait: constant(time.Nanosecond), access: admin, audit: always}

// PropertiesOf returns the properties of a Client call or Request.
func PropertiesOf(c any) Properties {
	var r *row
	switch c := c.(type) {
	case Client:
		r = c.client()
	case Request:
		r = byKind[c.Kind()].row
	}
	// A type of another package can embed a call, or use its kind.
	if r == nil || !r.call.matches(c) {
		r = undeclared
	}
	return Properties{row: r, call: c}
}

// All returns a zero value of every Client call and Request, for tests that must cover each of them.
func All() (calls []any) {
	for i := range rows {
		if isResponse := rows[i].effect == nil; !isResponse {
			calls = append(calls, rows[i].call.create())
		}
	}
	return calls
}

// column evaluates a column, or the safe answer if the question does not apply to this sort of call.
func column[V any](c any, declared, safe func(any) V) V {
	if declared == nil {
		return safe(c)
	}
	return declared(c)
}

func (p Properties) effect() effect { return column(p.call, p.row.effect, undeclared.effect) }

// ReadOnly reports whether the call changes nothing, so that its outcome is never unknown.
func (p Properties) ReadOnly() bool { return p.effect() == readOnly }

// Durable reports whether the call makes a change that its caller relies on. A call that changes only
// sessions and leases is neither durable nor read-only.
func (p Properties) Durable() bool { return p.effect() == durable }

// Repeatable reports whether a Request may be sent again after an unknown outcome.
func (p Properties) Repeatable() bool { return column(p.call, p.row.repeatable, undeclared.repeatable) }

// Wait returns how long the call may be held until something happens. It is 0 unless the call is a long poll.
func (p Properties) Wait() time.Duration { return column(p.call, p.row.wait, undeclared.wait) }

// Access returns what the caller of a Client call or metadata command must be allowed.
func (p Properties) Access() Access { return column(p.call, p.row.access, undeclared.access) }

// Audited reports whether a Client call is recorded in the audit log as a change.
func (p Properties) Audited() bool { return column(p.call, p.row.audit, undeclared.audit) }

// IsCommand reports whether a Request becomes an entry of the metadata log.
func (p Properties) IsCommand() bool { return p.row.command }

// AcceptsResponse reports whether a raft group's response to a Request has the right type.
func (p Properties) AcceptsResponse(resp Response) bool { return accepts(p.row.response, resp) }

// AcceptsResult reports whether the gateway's result for a Client call has the right type.
func (p Properties) AcceptsResult(result ClientResult) bool { return accepts(p.row.result, result) }

func accepts(declared goType, v any) bool {
	switch declared.key.(type) {
	case nil:
		return false
	case *Empty: // the caller reads nothing, and a local response may be nil
		return true
	}
	return declared.matches(v)
}

// Feature returns what the cluster must support for the call's type and its tagged fields.
func (p Properties) Feature() compat.Feature {
	fields, holder := p.taggedFields()
	ofFields := fields.Feature(holder)
	gated := p.row.feature != "" && p.row.feature != ungated
	if !gated || ofFields.Since > p.row.since {
		return ofFields
	}
	return compat.Feature{Name: p.row.feature, Since: p.row.since}
}

// taggedFields returns the call's tagged fields and the value that holds them. A WithOptions also has those
// of its request.
func (p Properties) taggedFields() (tagged.Fields[any], any) {
	if wrapper, ok := p.call.(*WithOptions); ok {
		return optionFields(PropertiesOf(wrapper.Request).row.fields), wrapper
	}
	return p.row.fields, p.call
}

// Access is the permission that a call needs.
type Access struct {
	Rule       AccessRule
	Permission auth.Permission // with OnCluster and OnResource
	Resource   string          // with OnResource, SeesTopic and SeesSubscription
}

// AccessRule says how the gateway checks the caller of a call.
type AccessRule uint8

// Access rules.
const (
	OnCluster        AccessRule = iota + 1 // a cluster-wide permission
	OnResource                             // a permission on a topic or subscription
	SeesTopic                              // any permission that shows the topic
	SeesSubscription                       // any permission that shows the subscription
	FilteredResult                         // none; the result has only what the caller may see
	CustomCheck                            // package authz has code for the call
	NodesOnly                              // clients cannot send this metadata command
)

// accessOfCommand returns what an Admin with this request needs.
func accessOfCommand(req Request) Access {
	p := PropertiesOf(req)
	if !p.IsCommand() {
		return Access{Rule: NodesOnly}
	}
	return p.Access()
}

// Room is how many calls may be under way, of a limit, for one more to be taken up. A
// quarter is kept from those that wait for something to come: readers that have read all
// would otherwise keep publishers and acks out.
func Room(limit int, c any) int {
	if PropertiesOf(c).Wait() > 0 {
		return limit - limit/4
	}
	return limit
}
