package kafkaapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
)

// maxDescribed bounds a DescribeConfigs response, which is far larger than its request.
const maxDescribed = 10_000

func (r *request) describeConfigs(req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse) {
	resp.Resources = make([]kmsg.DescribeConfigsResponseResource, len(req.Resources))
	keys := kafka.ConfigKeys()
	parallel(len(req.Resources), func(i int) {
		resource, out := req.Resources[i], &resp.Resources[i]
		out.ResourceType, out.ResourceName = resource.ResourceType, resource.ResourceName
		switch {
		case resource.ResourceType == kmsg.ConfigResourceTypeBroker: // it has no Kafka settings
			return
		case resource.ResourceType != kmsg.ConfigResourceTypeTopic || i >= maxDescribed:
			out.ErrorCode = r.code(kafka.InvalidRequest)
			return
		}
		topic, err := r.lookup(resource.ResourceName)
		if out.ErrorCode, out.ErrorMessage = r.fail(adminError(err)); err != nil {
			return
		}
		current := kafka.Config{TopicSettings: topic.Settings, Cleanup: topic.Cleanup}
		for _, key := range keys {
			if len(resource.ConfigNames) > 0 && !slices.Contains(resource.ConfigNames, key.Name) {
				continue
			}
			config := kmsg.DescribeConfigsResponseResourceConfig{Name: key.Name, Value: new(key.Get(current)),
				Source: kmsg.ConfigSourceDynamicTopicConfig}
			if key.Default == "" || *config.Value == key.Default {
				config.IsDefault, config.Source = true, kmsg.ConfigSourceDefaultConfig
			}
			out.Configs = append(out.Configs, config)
		}
	})
}

// configChange sets a key, or restores its default if value is nil.
type configChange struct {
	name  string
	value *string
}

// alterConfigs replaces a topic's whole configuration.
func (r *request) alterConfigs(req *kmsg.AlterConfigsRequest, resp *kmsg.AlterConfigsResponse) {
	keys := kafka.ConfigKeys()
	for _, resource := range req.Resources {
		var changes []configChange
		for _, config := range resource.Configs {
			changes = append(changes, configChange{config.Name, config.Value})
		}
		for _, key := range keys {
			if !slices.ContainsFunc(changes, func(c configChange) bool { return c.name == key.Name }) {
				changes = append(changes, configChange{name: key.Name})
			}
		}
		out := kmsg.AlterConfigsResponseResource{ResourceType: resource.ResourceType, ResourceName: resource.ResourceName}
		out.ErrorCode, out.ErrorMessage = r.fail(r.configure(out.ResourceType, out.ResourceName, changes, req.ValidateOnly))
		resp.Resources = append(resp.Resources, out)
	}
}

func (r *request) incrementalAlterConfigs(req *kmsg.IncrementalAlterConfigsRequest,
	resp *kmsg.IncrementalAlterConfigsResponse) {
	for _, resource := range req.Resources {
		var changes []configChange
		var err *kafka.Error
		for _, config := range resource.Configs {
			switch config.Op {
			case kmsg.IncrementalAlterConfigOpSet:
				changes = append(changes, configChange{config.Name, config.Value})
			case kmsg.IncrementalAlterConfigOpDelete:
				changes = append(changes, configChange{name: config.Name})
			default:
				err = kafka.Errorf(kafka.InvalidConfig, "%.100q can only be set or deleted", config.Name)
			}
		}
		out := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: resource.ResourceType,
			ResourceName: resource.ResourceName}
		if err == nil {
			err = r.configure(out.ResourceType, out.ResourceName, changes, req.ValidateOnly)
		}
		out.ErrorCode, out.ErrorMessage = r.fail(err)
		resp.Resources = append(resp.Resources, out)
	}
}

// configure applies all changes or none.
func (r *request) configure(kind kmsg.ConfigResourceType, name string, changes []configChange, validateOnly bool,
) *kafka.Error {
	if kind != kmsg.ConfigResourceTypeTopic {
		return kafka.Errorf(kafka.InvalidConfig, "only topics can be configured; nodes take flags of tapedeck serve")
	}
	topic, err := r.lookup(name)
	if err != nil {
		return adminError(err)
	}
	// The update names no other setting, so it cannot undo a concurrent change of one.
	update := kafka.Config{TopicSettings: model.TopicSettings{Replicas: topic.Settings.Replicas}}
	current := kafka.Config{TopicSettings: topic.Settings}
	for _, c := range changes {
		if err := kafka.SetConfig(&current, c.name, c.value); err != nil {
			return err
		}
		_ = kafka.SetConfig(&update, c.name, c.value) // it accepts what the current settings accept
	}
	update.Replicas = 0
	cleanup, invalid := kafka.CleanupChange(topic.Cleanup, update.Cleanup)
	if invalid != nil {
		return invalid
	}
	var change call.Request = &call.UpdateTopic{Name: name, Settings: update.TopicSettings}
	if cleanup != (model.Cleanup{}) {
		change = &call.WithOptions{Request: change, Options: call.Options{Cleanup: cleanup}}
	}
	return r.apply(name, change, validateOnly)
}
