package call

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// CreateTopic defines a topic. The same again succeeds, and so does one that names
// fewer settings (zero: not named); the name with other settings is ALREADY_EXISTS;
// fewer nodes than replicas is FAILED_PRECONDITION.
type CreateTopic struct {
	Name       string
	Owner      string
	Partitions uint32
	Settings   model.TopicSettings
	Known      uint64 // see Creation
}

// Creation is a request that makes what has a name. Tries of it that come late, after
// another one took effect and what it made was deleted, would make it once more: a
// creation is refused with STALE_MAP, as not made, if anything was deleted since the
// version of the map that was known when it was asked for. Version 0 is not checked.
type Creation interface {
	Request
	KnownSince(version uint64) Request // a copy
}

// KnownSince implements Creation.
func (c *CreateTopic) KnownSince(version uint64) Request {
	d := *c
	d.Known = version
	return &d
}

// KnownSince implements Creation.
func (c *CreateSubscription) KnownSince(version uint64) Request {
	d := *c
	d.Known = version
	return &d
}

// UpdateTopic sets the settings that are not zero and may raise the number of
// partitions (0: as it is). RetentionBytes of 1<<64-1 lifts its bound.
type UpdateTopic struct {
	Name       string
	Partitions uint32
	Settings   model.TopicSettings
}

// DeleteTopic deletes a topic for good. One with subscriptions needs Force, and
// takes them along. So does one that subscriptions of other topics name as their
// dead-letter topic: those stay, and what is out of attempts there waits.
type DeleteTopic struct {
	Name    string
	Force   bool
	TopicID model.TopicID // as in PublishBatch; it needs cluster version 4
}

// CreateSubscription defines a subscription whose start is resolved.
type CreateSubscription struct {
	Topic    string
	TopicID  model.TopicID // whose partitions StartsAt is of; 0: not checked
	Name     string
	Start    model.Start
	StartsAt []model.Offset // by partition; later partitions start at 0
	Settings model.SubscriptionSettings
	Known    uint64 // see Creation
}

// UpdateSubscription sets the settings that are not zero; the mode cannot change.
type UpdateSubscription struct {
	Subscription string
	Settings     model.SubscriptionSettings
	// KeepPushSettings, with model.NoPush, removes only the endpoint; see PushWithoutEndpoint.
	// It needs cluster version 6.
	KeepPushSettings bool
}

// DeleteSubscription deletes definition and cursors for good.
type DeleteSubscription struct{ Subscription string }

// ExpireSubscription deletes a subscription that its coordinator found unused, if
// nobody has changed it since the coordinator looked. The answer does not say what
// became of it: the catalog does.
type ExpireSubscription struct {
	ID      model.SubscriptionID
	Changed uint64 // as the coordinator knows it
}

// OpenProducer gives a name's id and its next epoch.
type OpenProducer struct {
	Name string
	// ReserveEpochs takes model.ReservedEpochs epochs. The response has the first.
	ReserveEpochs bool
}

// RenewProducer marks the name of an ID as used, so that the catalog forgets other names first.
type RenewProducer struct{ ID model.ProducerID }

// Kind implements Request.
func (m *RenewProducer) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *RenewProducer) Code(c *wire.Codec) { wire.Uint(c, &m.ID) }

// ProducerOpened answers OpenProducer.
type ProducerOpened struct {
	ID    model.ProducerID
	Epoch model.Epoch
}

// Barrier asks for a linearizable point of meta: a node that has applied the
// answered version knows everything defined before the call.
type Barrier struct{}

// Done answers changes and Barrier with meta's applied index.
type Done struct{ MapVersion uint64 }

// Kinds of meta calls.
func (m *CreateTopic) Kind() Kind        { return kindOf(m) }
func (m *UpdateTopic) Kind() Kind        { return kindOf(m) }
func (m *DeleteTopic) Kind() Kind        { return kindOf(m) }
func (m *DeleteSubscription) Kind() Kind { return kindOf(m) }
func (m *OpenProducer) Kind() Kind       { return kindOf(m) }
func (m *ProducerOpened) Kind() Kind     { return kindOf(m) }
func (m *Barrier) Kind() Kind            { return kindOf(m) }
func (m *Done) Kind() Kind               { return kindOf(m) }
func (m *ExpireSubscription) Kind() Kind { return kindOf(m) }

// CodeTopicSettings codes the settings of cluster version 1. Later ones are tagged fields.
func CodeTopicSettings(c *wire.Codec, v *model.TopicSettings) {
	wire.Uint(c, &v.Replicas)
	c.Duration(&v.RetentionTime)
	wire.Uint(c, &v.RetentionBytes)
	c.Duration(&v.LocalRetentionTime)
	wire.Uint(c, &v.MaxMessageBytes)
}

// CodeSubscriptionSettings is CodeTopicSettings for a subscription.
func CodeSubscriptionSettings(c *wire.Codec, v *model.SubscriptionSettings) {
	wire.Uint(c, &v.Mode)
	c.Bool(&v.KeyOrdered)
	c.Duration(&v.AckDeadline)
	c.Duration(&v.SessionTimeout)
	wire.Uint(c, &v.MaxAttempts)
	wire.String(c, &v.DeadLetterTopic)
	c.Duration(&v.MinBackoff)
	c.Duration(&v.MaxBackoff)
	wire.Uint(c, &v.MaxInFlightMember)
	wire.Uint(c, &v.MaxInFlight)
	wire.String(c, &v.Filter)
	c.Duration(&v.ExpireWhenUnusedIn)
}

// Code implements wire.Coder.
func (m *CreateTopic) Code(c *wire.Codec) {
	wire.String(c, &m.Name)
	wire.String(c, &m.Owner)
	wire.Uint(c, &m.Partitions)
	CodeTopicSettings(c, &m.Settings)
	wire.Uint(c, &m.Known)
}

// Code implements wire.Coder.
func (m *UpdateTopic) Code(c *wire.Codec) {
	wire.String(c, &m.Name)
	wire.Uint(c, &m.Partitions)
	CodeTopicSettings(c, &m.Settings)
}

// Code implements wire.Coder.
func (m *DeleteTopic) Code(c *wire.Codec) {
	wire.String(c, &m.Name)
	c.Bool(&m.Force)
}

// Code implements wire.Coder.
func (m *CreateSubscription) Code(c *wire.Codec) {
	wire.String(c, &m.Topic)
	wire.Uint(c, &m.TopicID)
	wire.String(c, &m.Name)
	codeStart(c, &m.Start)
	wire.Slice(c, &m.StartsAt, func(c *wire.Codec, o *model.Offset) { wire.Uint(c, o) })
	CodeSubscriptionSettings(c, &m.Settings)
	wire.Uint(c, &m.Known)
	codePushIfSet(c, &m.Settings.Push)
}

// Code implements wire.Coder.
func (m *UpdateSubscription) Code(c *wire.Codec) {
	wire.String(c, &m.Subscription)
	CodeSubscriptionSettings(c, &m.Settings)
	codePushIfSet(c, &m.Settings.Push)
}

// Code implements wire.Coder.
func (m *DeleteSubscription) Code(c *wire.Codec) { wire.String(c, &m.Subscription) }

// Code implements wire.Coder.
func (m *ExpireSubscription) Code(c *wire.Codec) {
	wire.Uint(c, &m.ID)
	wire.Uint(c, &m.Changed)
}

// Code implements wire.Coder.
func (m *OpenProducer) Code(c *wire.Codec) { wire.String(c, &m.Name) }

// Code implements wire.Coder.
func (m *ProducerOpened) Code(c *wire.Codec) {
	wire.Uint(c, &m.ID)
	wire.Uint(c, &m.Epoch)
}

// Code implements wire.Coder.
func (m *Barrier) Code(*wire.Codec) {}

// Code implements wire.Coder.
func (m *Done) Code(c *wire.Codec) { wire.Uint(c, &m.MapVersion) }
