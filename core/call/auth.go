package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Authenticated runs a call under the permissions and quotas of a caller. A call without this
// wrapper is unrestricted: it is the node's own, or authentication is off.
type Authenticated struct {
	Caller auth.Caller
	Call   Client
	Now    model.Wall // when the call arrived
	// MaxLag is how long the node may use its policy after it last confirmed it with the metadata leader.
	MaxLag time.Duration
}

// GetPolicy reads the policy after a metadata barrier. The response is an *auth.Policy.
type GetPolicy struct{}

// CheckAccess has no effect, and needs a permission, or with 0 only a valid credential.
// It guards what a node serves without another call. The response is the node's *auth.Policy.
type CheckAccess struct {
	Permission auth.Permission
	Action     string // for the audit log
	Resource   string // on which the permission is needed; empty: the cluster
	Group      string // if set, the permission is needed on this Kafka group instead
	// PublishQuota makes the call fail, as a publish would, while the caller is over its publish quota.
	PublishQuota bool
}

func (*Authenticated) client() *row { return nil } // its Call has the properties

func (c *GetPolicy) client() *row   { return rowOf(c) }
func (c *CheckAccess) client() *row { return rowOf(c) }

// ChangePolicy is the metadata command that changes a token, rule or quota. Clients send it in an Admin.
type ChangePolicy struct{ auth.Change }

// Kind implements Request.
func (m *ChangePolicy) Kind() Kind { return kindOf(m) }

// KnownSince implements Creation.
func (m *ChangePolicy) KnownSince(version uint64) Request {
	stamped := *m
	stamped.Known = version
	return &stamped
}

func changePolicyFields() tagged.Fields[any] {
	source := func(c any) *string { return &c.(*ChangePolicy).Source }
	return tagged.Of(tagged.Value(1, "recording the source of a rule", compat.V8, source, wire.String[string]))
}

// OpenOwnedProducer is OpenProducer in a principal's own namespace.
type OpenOwnedProducer struct {
	Name, Owner   string
	ReserveEpochs bool
}

// Kind implements Request.
func (m *OpenOwnedProducer) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *OpenOwnedProducer) Code(c *wire.Codec) {
	wire.String(c, &m.Name)
	wire.String(c, &m.Owner)
}
