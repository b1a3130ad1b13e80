package call

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
)

// row declares a call or a response in table.go. A column that is a function gets the call. No column
// has a default: the zero value means that it is missing. Only fields and variants are optional.
type row struct {
	call  goType
	kind  Kind           // on the wire; a call that ends at the gateway has none
	since compat.Version // the cluster version that it needs
	// feature names the call in the error that refuses it before that version, or is ungated.
	feature string

	response goType // of the raft group; Empty if the caller reads nothing from it
	result   goType // of the gateway

	effect func(any) effect
	// repeatable says whether the gateway may send the request again after an unknown outcome.
	repeatable func(any) bool
	// wait is how long the call may be held until something happens, such as a new message.
	wait   func(any) time.Duration
	access func(any) Access
	// audit says whether the call is recorded as a change. Denials are recorded for every call.
	audit func(any) bool

	// fields were added to a released call or response. Their cluster version gates them like feature.
	fields tagged.Fields[any]
	// variants are the further kinds that releases before cluster version 4 gave to some values.
	// The first one that matches applies.
	variants []variant

	command bool // the row is one of metadataCommands
}

// ungated is the feature of a call that is never refused. Its sender checks the cluster version.
const ungated = "-"

// goType identifies a pointer type without reflection.
type goType struct {
	key     any // a nil pointer of the type
	create  func() any
	matches func(any) bool
}

func is[T any]() goType {
	return goType{
		key:    (*T)(nil),
		create: func() any { return new(T) },
		matches: func(v any) bool {
			_, ok := v.(*T)
			return ok
		},
	}
}

type variant struct {
	kind    Kind
	since   compat.Version
	applies func(any) bool
	// create returns a value to decode into. Its Code method selects the layout by the fields that are set.
	create func() any
}

func variantOf[T any](kind Kind, since compat.Version, applies func(*T) bool, create func() *T) variant {
	return variant{kind: kind, since: since, applies: from(applies), create: func() any { return create() }}
}

// effect is what a call can change.
type effect uint8

const (
	readOnly effect = iota + 1
	// sessionOnly calls change only memberships and leases. Those also end by themselves, so the
	// caller does not rely on them.
	sessionOnly
	durable
)

// from makes a column of a function of the row's call type.
func from[T, V any](f func(*T) V) func(any) V {
	return func(c any) V { return f(c.(*T)) }
}

func constant[V any](v V) func(any) V {
	return func(any) V { return v }
}

// Values of columns.
var (
	always, never = constant(true), constant(false)

	reads          = constant(readOnly)
	updatesSession = constant(sessionOnly)
	writes         = constant(durable)

	noWait = constant(time.Duration(0))

	admin     = constant(Access{Rule: OnCluster, Permission: auth.Admin})
	monitor   = constant(Access{Rule: OnCluster, Permission: auth.Monitor})
	filtered  = constant(Access{Rule: FilteredResult})
	custom    = constant(Access{Rule: CustomCheck})
	nodesOnly = constant(Access{Rule: NodesOnly})
)

// accessOfRecovery lets a monitor list the losses.
func accessOfRecovery(c *RecoverCluster) Access {
	if len(c.Lost) == 0 && !c.Confirm {
		return monitor(c)
	}
	return admin(c)
}

func readsIf[T any](holds func(*T) bool) func(any) effect {
	return from(func(c *T) effect {
		if holds(c) {
			return readOnly
		}
		return durable
	})
}

func needs[T any](p auth.Permission, resource func(*T) string) func(any) Access {
	return from(func(c *T) Access { return Access{Rule: OnResource, Permission: p, Resource: resource(c)} })
}

func seesTopic[T any](name func(*T) string) func(any) Access {
	return from(func(c *T) Access { return Access{Rule: SeesTopic, Resource: name(c)} })
}

func seesSubscription[T any](ref func(*T) string) func(any) Access {
	return from(func(c *T) Access { return Access{Rule: SeesSubscription, Resource: ref(c)} })
}

func topicSettings[T any](field func(*T) *model.TopicSettings) tagged.Fields[any] {
	return tagged.Within(from(field), TopicSettings.Tagged())
}

func subscriptionSettings[T any](field func(*T) *model.SubscriptionSettings) tagged.Fields[any] {
	return tagged.Within(from(field), SubscriptionSettings.Tagged())
}

// The table and its indexes. They do not change after init.
var (
	rows      []row
	rowByType = map[any]*row{}
	byKind    [256]struct {
		row    *row
		create func() any
	}
)

// An initializer cannot build the table, because some columns read it.
func init() {
	commands := metadataCommands()
	for i := range commands {
		commands[i].command = true
	}
	rows = slices.Concat(clientCalls(), forwardedCalls(), partitionRequests(), coordinatorRequests(),
		metadataRequests(), commands, responses())
	for i := range rows {
		index(&rows[i])
	}
}

func index(r *row) {
	if rowByType[r.call.key] != nil {
		panic(fmt.Sprintf("%T has two rows", r.call.key))
	}
	rowByType[r.call.key] = r
	if _, travels := r.call.key.(message); !travels {
		return
	}
	indexKind(r.kind, r, r.call.create)
	for _, v := range r.variants {
		indexKind(v.kind, r, v.create)
	}
}

func indexKind(k Kind, r *row, create func() any) {
	if byKind[k].row != nil || k == compat.TaggedPrefix {
		panic(fmt.Sprintf("call kind %d is taken twice", k))
	}
	byKind[k].row, byKind[k].create = r, create
}

// rowOf returns the row of a type, or nil. It implements Client.
func rowOf[T any](*T) *row { return rowByType[(*T)(nil)] }

// kindOf implements Request and Response. m may be nil.
func kindOf[T any](m *T) Kind {
	r := rowOf(m)
	if r == nil {
		panic(fmt.Sprintf("%T has no row in core/call/table.go", m))
	}
	for i := range r.variants {
		if m != nil && r.variants[i].applies(m) {
			return r.variants[i].kind
		}
	}
	return r.kind
}

// create returns a value into which a kind can be decoded, or nil for an unknown kind.
func create(k Kind) message {
	if byKind[k].row == nil {
		return nil
	}
	return byKind[k].create().(message)
}
