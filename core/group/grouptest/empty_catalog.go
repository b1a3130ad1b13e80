package grouptest

import (
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// EmptyCatalog holds nothing. A test's catalog embeds it, and overrides what the test needs.
type EmptyCatalog struct{}

var _ call.Catalog = EmptyCatalog{}

func (EmptyCatalog) Version() uint64                { return 0 }
func (EmptyCatalog) DefinitionsVersion() uint64     { return 0 }
func (EmptyCatalog) ClusterVersion() compat.Version { return compat.Floor }
func (EmptyCatalog) Policy() auth.Policy            { return auth.Policy{} }
func (EmptyCatalog) Recovery() call.RecoveryState   { return call.RecoveryState{} }
func (EmptyCatalog) Tiering() model.Tiering         { return model.Tiering{} }
func (EmptyCatalog) Reconciler() model.Reconciler   { return model.Reconciler{} }

func (EmptyCatalog) Topic(string) (*model.Topic, bool)            { return nil, false }
func (EmptyCatalog) TopicByID(model.TopicID) (*model.Topic, bool) { return nil, false }
func (EmptyCatalog) Topics() []*model.Topic                       { return nil }
func (EmptyCatalog) Group(model.GroupID) (*model.Group, bool)     { return nil, false }
func (EmptyCatalog) Groups() []*model.Group                       { return nil }
func (EmptyCatalog) GroupCount() int                              { return 0 }
func (EmptyCatalog) Nodes() []*model.Node                         { return nil }
func (EmptyCatalog) Brokers() []model.Broker                      { return nil }

func (EmptyCatalog) Subscription(string) (*model.Subscription, bool) { return nil, false }
func (EmptyCatalog) SubscriptionByID(model.SubscriptionID) (*model.Subscription, bool) {
	return nil, false
}
func (EmptyCatalog) SubscriptionByAlias(string) (*model.Subscription, bool) { return nil, false }
func (EmptyCatalog) Subscriptions() []*model.Subscription                   { return nil }
func (EmptyCatalog) SubscriptionsOf(*model.Topic) []*model.Subscription     { return nil }
func (EmptyCatalog) CountDeadLetterSources(string) int                      { return 0 }

func (EmptyCatalog) Producer(model.ProducerID) (model.Epoch, bool)             { return 0, false }
func (EmptyCatalog) ProducerName(model.ProducerID) (_, _ string, issued bool)  { return "", "", false }
func (EmptyCatalog) ProducerToRenew(model.ProducerID) (model.ProducerID, bool) { return 0, false }

func (EmptyCatalog) GroupConfig(name string) model.GroupConfig       { return model.GroupConfig{Name: name} }
func (EmptyCatalog) ConfiguredGroups() []string                      { return nil }
func (EmptyCatalog) ShareGroups() []string                           { return nil }
func (EmptyCatalog) ShareSubscriptions(string) []*model.Subscription { return nil }
