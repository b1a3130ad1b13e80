package kafkaapi

import (
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// configResource identifies a topic, group or broker in a request.
type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

func (r *request) describeConfigs(req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse) {
	resp.Resources = make([]kmsg.DescribeConfigsResponseResource, len(req.Resources))
	room := r.newConfigRoom()
	describeOnce, first, repeats := r.describerOf(req.Resources)
	describe := func(i int) ([]kafka.ConfigEntry, *kafka.Error) {
		if err := room.check(i); err != nil {
			return nil, err
		}
		return describeOnce(configResource{req.Resources[i].ResourceType, req.Resources[i].ResourceName})
	}
	fill := func(i int) {
		resource, out := req.Resources[i], &resp.Resources[i]
		out.ResourceType, out.ResourceName, out.ErrorMessage = resource.ResourceType, resource.ResourceName, new("")
		entries, err := describe(i)
		if err != nil {
			out.ErrorCode, out.ErrorMessage = r.fail(err)
			return
		}
		if len(resource.ConfigNames) > 0 {
			entries = slices.DeleteFunc(slices.Clone(entries), func(e kafka.ConfigEntry) bool {
				return !slices.Contains(resource.ConfigNames, e.Name)
			})
		}
		out.Configs = make([]kmsg.DescribeConfigsResponseResourceConfig, len(entries))
		for j, entry := range entries {
			out.Configs[j] = describedConfig(req, entry)
			out.Configs[j].ReadOnly = resource.ResourceType == kmsg.ConfigResourceTypeBroker
			room.use(req, entry)
		}
	}
	parallel(len(first), func(i int) { fill(first[i]) })
	// Repeats wait for nothing. In parallel, they would only crowd out the node's other goroutines.
	for _, i := range repeats {
		fill(i)
	}
}

// describerOf returns describeResource for a request's resources. The mentions of a repeated one share its result.
// first and repeats are the indexes of the first mentions and of the others.
func (r *request) describerOf(resources []kmsg.DescribeConfigsRequestResource,
) (describe func(configResource) ([]kafka.ConfigEntry, *kafka.Error), first, repeats []int) {
	mentions := map[configResource]int{}
	repeated := map[configResource]func() ([]kafka.ConfigEntry, *kafka.Error){}
	for i, named := range resources {
		resource := configResource{named.ResourceType, named.ResourceName}
		mentions[resource]++
		if mentions[resource] == 1 {
			first = append(first, i)
		} else {
			repeats = append(repeats, i)
		}
		if mentions[resource] == 2 {
			repeated[resource] = sync.OnceValues(func() ([]kafka.ConfigEntry, *kafka.Error) {
				return r.describeResource(resource)
			})
		}
	}
	return func(resource configResource) ([]kafka.ConfigEntry, *kafka.Error) {
		if shared := repeated[resource]; shared != nil {
			return shared()
		}
		return r.describeResource(resource)
	}, first, repeats
}

func describedConfig(req *kmsg.DescribeConfigsRequest, e kafka.ConfigEntry) kmsg.DescribeConfigsResponseResourceConfig {
	out := kmsg.DescribeConfigsResponseResourceConfig{Name: e.Name, Value: new(e.Value),
		IsDefault: e.Source == kafka.DefaultSource, Source: kmsg.ConfigSource(e.Source), ConfigType: kmsg.ConfigType(e.Type)}
	if req.IncludeDocumentation {
		out.Documentation = new(e.Doc)
	}
	if !req.IncludeSynonyms {
		return out
	}
	type synonym = kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
	if !out.IsDefault {
		out.ConfigSynonyms = []synonym{{Name: e.Name, Value: out.Value, Source: out.Source}}
	}
	if e.Synonym != "" {
		out.ConfigSynonyms = append(out.ConfigSynonyms,
			synonym{Name: e.Synonym, Value: new(e.Default), Source: kmsg.ConfigSourceDefaultConfig})
	}
	return out
}

func (r *request) describeResource(resource configResource) ([]kafka.ConfigEntry, *kafka.Error) {
	switch resource.kind {
	case kmsg.ConfigResourceTypeTopic:
		topic, err := r.lookup(resource.name)
		if err != nil {
			return nil, adminError(err)
		}
		return kafka.DescribeConfig(topic), nil
	case kmsg.ConfigResourceTypeBroker:
		return r.describeBroker(resource.name)
	case kmsg.ConfigResourceTypeGroupConfig:
		return r.describeGroupConfig(resource.name)
	default:
		return nil, kafka.Errorf(kafka.InvalidRequest, "only topics, groups and brokers have a configuration")
	}
}

// describeBroker answers only for this node, whose flags the others do not know.
func (r *request) describeBroker(name string) ([]kafka.ConfigEntry, *kafka.Error) {
	if name == "" { // the defaults that were set for all brokers
		return nil, nil
	}
	routing, err := submit[*call.GetRoutingResult](r.ctx, r, &call.GetRouting{}, 0)
	if err != nil {
		return nil, adminError(err)
	}
	for _, b := range routing.Brokers {
		if b.Node == routing.Self && name == strconv.Itoa(int(b.ID)) {
			config := kafka.BrokerConfig{ID: b.ID, Rack: b.Rack, AutoCreateTopics: r.server.cfg.AutoCreateTopics,
				DefaultReplicas: defaultReplicas(routing.NodeCount)}
			return config.Describe(), nil
		}
	}
	return nil, kafka.Errorf(kafka.InvalidRequest, "this node is not broker %.100q; ask that broker", name)
}

// alteration is one resource of an AlterConfigs or IncrementalAlterConfigs request.
type alteration struct {
	configResource
	changes []kafka.ConfigChange
	err     *kafka.Error
}

func (a *alteration) add(name string, op kafka.ConfigOp, value *string) {
	change := kafka.ConfigChange{Name: name, Op: op}
	if value != nil {
		change.Value = *value
	} else if op != kafka.DeleteConfig && a.err == nil {
		a.err = kafka.Errorf(kafka.InvalidRequest, "the value of %.100q is null", name)
	}
	a.changes = append(a.changes, change)
}

// alterConfigs replaces a topic's or group's whole configuration.
func (r *request) alterConfigs(req *kmsg.AlterConfigsRequest, resp *kmsg.AlterConfigsResponse) {
	all := make([]alteration, len(req.Resources))
	for i, resource := range req.Resources {
		all[i].configResource = configResource{resource.ResourceType, resource.ResourceName}
		for _, config := range resource.Configs {
			all[i].add(config.Name, kafka.SetConfig, config.Value)
		}
	}
	r.alterAll(all, func(a *alteration) *kafka.Error {
		if a.kind == kmsg.ConfigResourceTypeGroupConfig {
			return r.alterGroup(a.name, a.changes, true, req.ValidateOnly)
		}
		return r.alterTopic(a.name, kafka.DeleteOtherKeys(a.changes), req.ValidateOnly)
	})
	for _, a := range all {
		out := kmsg.AlterConfigsResponseResource{ResourceType: a.kind, ResourceName: a.name}
		out.ErrorCode, out.ErrorMessage = r.fail(a.err)
		resp.Resources = append(resp.Resources, out)
	}
}

func (r *request) incrementalAlterConfigs(req *kmsg.IncrementalAlterConfigsRequest,
	resp *kmsg.IncrementalAlterConfigsResponse) {
	all := make([]alteration, len(req.Resources))
	for i, resource := range req.Resources {
		all[i].configResource = configResource{resource.ResourceType, resource.ResourceName}
		for _, config := range resource.Configs {
			all[i].add(config.Name, kafka.ConfigOp(config.Op), config.Value)
		}
	}
	r.alterAll(all, func(a *alteration) *kafka.Error {
		if a.kind == kmsg.ConfigResourceTypeGroupConfig {
			return r.alterGroup(a.name, a.changes, false, req.ValidateOnly)
		}
		return r.alterTopic(a.name, a.changes, req.ValidateOnly)
	})
	for _, a := range all {
		out := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: a.kind, ResourceName: a.name}
		out.ErrorCode, out.ErrorMessage = r.fail(a.err)
		resp.Resources = append(resp.Resources, out)
	}
}

// alterAll calls alter for each well-formed alteration of a topic or group, and sets the err of all.
func (r *request) alterAll(all []alteration, alter func(*alteration) *kafka.Error) {
	mentions := map[configResource]int{}
	for _, a := range all {
		mentions[a.configResource]++
	}
	parallel(len(all), func(i int) {
		a := &all[i]
		if mentions[a.configResource] > 1 {
			a.err = kafka.Errorf(kafka.InvalidRequest, "the request names the resource more than once")
		}
		if a.err == nil {
			a.err = a.check()
		}
		if a.err == nil {
			a.err = alter(a)
		}
	})
}

// check finds the errors that do not depend on the topic, which Kafka reports even if that does not exist.
func (a *alteration) check() *kafka.Error {
	named := map[string]bool{}
	for _, c := range a.changes {
		if named[c.Name] {
			return kafka.Errorf(kafka.InvalidRequest, "the request names %.100q more than once", c.Name)
		}
		named[c.Name] = true
	}
	switch a.kind {
	case kmsg.ConfigResourceTypeTopic:
	case kmsg.ConfigResourceTypeGroupConfig:
		return nil
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics:
		return kafka.Errorf(kafka.InvalidConfig, "only topics and groups can be configured; nodes take flags")
	default:
		return kafka.Errorf(kafka.InvalidRequest, "resource type %d is unknown", a.kind)
	}
	if a.name == "" {
		return kafka.Errorf(kafka.InvalidRequest, "the defaults of topics cannot be changed; name a topic")
	}
	if err := model.ValidateTopicName("topic", a.name); err != nil {
		return adminError(err)
	}
	return kafka.CheckConfig(a.changes)
}

// alterTopic applies all changes or none.
func (r *request) alterTopic(name string, changes []kafka.ConfigChange, validateOnly bool) *kafka.Error {
	topic, err := r.lookup(name)
	if err != nil {
		return adminError(err)
	}
	plan, invalid := kafka.PlanConfig(topic, changes)
	if invalid != nil {
		return invalid
	}
	update := &call.WithOptions{Request: &call.UpdateTopic{Name: name, Settings: plan.Settings}, Options: plan.Options}
	// MirrorMaker restates every topic's configuration periodically, which must not fill the metadata log.
	return r.apply(name, update, validateOnly || plan.ChangesNothing(topic))
}
