package call

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The calls in this file serve Kafka's share groups (KIP-932) and the configuration of groups. A share group's members
// send a ConsumerHeartbeat, and consume with Pull, Ack, Nack and ExtendLease.

const (
	shareGroups = "using share groups"
	groupConfig = "configuring a group"
)

// ReasonUnbound is the reason of the NOT_FOUND error of a BindShareGroup that would need Create.
const ReasonUnbound model.Reason = "UNBOUND"

// BindShareGroup returns a share group's subscription on a topic.
type BindShareGroup struct {
	GroupRef
	Topic   string
	TopicID model.TopicID // as in PublishBatch
	// Create first creates the subscription, or records that the group uses an existing one.
	Create bool
	Now    model.Wall // for a start that is relative to it
	// WaitsSince is when the consumer first found the topic unavailable, or 0. A new subscription starts as of then.
	WaitsSince model.Wall
}

// Subscription returns the reference of the group's subscription, unless another one is declared as the group's.
func (c *BindShareGroup) Subscription() string {
	return c.Topic + "/" + model.ShareSubscriptionName(c.Group)
}

// ShareBinding is the result of BindShareGroup.
type ShareBinding struct {
	Subscription model.Subscription
	Partitions   uint32 // of the topic
	Config       model.GroupConfig
}

// GetGroupConfig reads a group's configuration. Without a name, it lists the groups that have one.
type GetGroupConfig struct {
	GroupRef
	Fresh bool // otherwise the node's catalog is good enough
}

// GroupConfigResult is the result of GetGroupConfig.
type GroupConfigResult struct {
	Config     model.GroupConfig
	Names      []string
	MapVersion uint64
}

// ConfigureGroup is the metadata command that replaces a group's configuration. It also passes the named settings
// on to the group's subscriptions. Clients send it in an Admin.
type ConfigureGroup struct {
	Config model.GroupConfig // the gateway sets Grantor and GrantorGroups
	// Based is the version of the catalog from which Config was derived. The command is refused with ReasonGroupChanged
	// if the configuration or one of the subscriptions has changed since.
	Based uint64

	SetsAckDeadline, SetsMaxAttempts, SetsDeadLetterTopic bool
}

// ChangesSubscriptions reports whether the command names a setting of subscriptions.
func (m *ConfigureGroup) ChangesSubscriptions() bool {
	return m.SetsAckDeadline || m.SetsMaxAttempts || m.SetsDeadLetterTopic
}

// Code implements wire.Coder.
func (m *ConfigureGroup) Code(c *wire.Codec) {
	CodeGroupConfig(c, &m.Config)
	wire.Uint(c, &m.Based)
	c.Bool(&m.SetsAckDeadline)
	c.Bool(&m.SetsMaxAttempts)
	c.Bool(&m.SetsDeadLetterTopic)
}

// CodeGroupConfig codes a GroupConfig.
func CodeGroupConfig(c *wire.Codec, v *model.GroupConfig) {
	wire.String(c, &v.Name)
	CodeLabels(c, &v.Values)
	c.Bool(&v.Share.FromEarliest)
	c.Duration(&v.Share.StartAge)
	c.Duration(&v.Share.AckDeadline)
	wire.Uint(c, &v.Share.MaxAttempts)
	wire.String(c, &v.Share.DeadLetterTopic)
	wire.String(c, &v.Grantor)
	wire.String(c, &v.GrantorGroups)
	wire.Uint(c, &v.Changed)
}

// UnbindShareGroup is the metadata command that deletes the subscriptions that a share group has created. The others
// that it uses stay, and no longer name it unless they are declared. Clients send it in an Admin.
type UnbindShareGroup struct {
	Group string
	Topic string // empty: all
}

// Code implements wire.Coder.
func (m *UnbindShareGroup) Code(c *wire.Codec) {
	wire.String(c, &m.Group)
	wire.String(c, &m.Topic)
}

// Kind implements Request.
func (m *ConfigureGroup) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *UnbindShareGroup) Kind() Kind { return kindOf(m) }

func (c *BindShareGroup) client() *row { return rowOf(c) }
func (c *GetGroupConfig) client() *row { return rowOf(c) }
