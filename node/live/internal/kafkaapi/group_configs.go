package kafkaapi

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxConfigTries bounds the tries of a change that others overtake.
const maxConfigTries = 3

func (r *request) groupConfig(name string, isFresh bool) (*call.GroupConfigResult, *model.Error) {
	if err := model.ValidateGroupName("group", name); err != nil {
		return nil, err
	}
	c := &call.GetGroupConfig{GroupRef: call.GroupRef{Group: name}, Fresh: isFresh}
	return submit[*call.GroupConfigResult](r.ctx, r, c, 0)
}

// groupConfigError converts the failure of a call about a group's configuration. err may be nil.
func groupConfigError(err *model.Error) *kafka.Error {
	switch {
	case err == nil:
		return nil
	case err.Code == model.PermissionDenied:
		return groupError(err)
	case err.Field == "group":
		return &kafka.Error{Code: kafka.InvalidRequest, Message: err.Message}
	case err.Code == model.NotFound, err.Code == model.FailedPrecondition && err.Reason == "":
		return &kafka.Error{Code: kafka.InvalidConfig, Message: err.Message}
	}
	return adminError(err)
}

func (r *request) describeGroupConfig(name string) ([]kafka.ConfigEntry, *kafka.Error) {
	current, err := r.groupConfig(name, true)
	if err != nil {
		return nil, groupConfigError(err)
	}
	return kafka.GroupValues(current.Config.Values).Describe(), nil
}

// alterGroup applies all changes or none. With replaces, it deletes the other keys.
func (r *request) alterGroup(name string, changes []kafka.ConfigChange, replaces, validateOnly bool) *kafka.Error {
	for try := 1; ; try++ {
		current, err := r.groupConfig(name, true)
		if err != nil {
			return groupConfigError(err)
		}
		command, invalid := kafka.PlanGroupConfig(current, changes, replaces)
		if invalid != nil {
			return invalid
		}
		if validateOnly {
			check := &call.CheckAccess{Permission: auth.Manage, Group: name, Action: r.header.key.Name()}
			_, err := submit[*auth.Policy](r.ctx, r, check, 0)
			return groupConfigError(err)
		}
		err = r.change(command)
		if err == nil || err.Reason != call.ReasonGroupChanged || try == maxConfigTries {
			return groupConfigError(err)
		}
	}
}

// listConfigResources lists no loggers and no subscriptions to client metrics, because there are none.
func (r *request) listConfigResources(req *kmsg.ListConfigResourcesRequest, resp *kmsg.ListConfigResourcesResponse) {
	if req.Version == 0 { // it asks only for the latter
		return
	}
	kinds := []kmsg.ConfigResourceType{kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigResourceTypeBroker,
		kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics}
	isUnknown := func(kind int8) bool { return !slices.Contains(kinds, kmsg.ConfigResourceType(kind)) }
	if slices.ContainsFunc(req.ResourceTypes, isUnknown) {
		resp.ErrorCode = r.code(kafka.UnsupportedVersion)
		return
	}
	for _, kind := range kinds {
		if len(req.ResourceTypes) > 0 && !slices.Contains(req.ResourceTypes, int8(kind)) {
			continue
		}
		names, err := r.configResourceNames(kind)
		if err != nil {
			resp.ErrorCode, resp.ConfigResources = r.code(kafka.AdminCode(err)), nil
			return
		}
		for _, name := range names {
			resp.ConfigResources = append(resp.ConfigResources,
				kmsg.ListConfigResourcesResponseConfigResource{Name: name, Type: int8(kind)})
		}
	}
}

func (r *request) configResourceNames(kind kmsg.ConfigResourceType) (names []string, err *model.Error) {
	switch kind {
	case kmsg.ConfigResourceTypeGroupConfig:
		listed, err := submit[*call.GroupConfigResult](r.ctx, r, &call.GetGroupConfig{Fresh: true}, 0)
		if err != nil {
			return nil, err
		}
		return listed.Names, nil
	case kmsg.ConfigResourceTypeTopic:
		listed, err := submit[*call.ListTopicsResult](r.ctx, r, &call.ListTopics{}, 0)
		if err != nil {
			return nil, err
		}
		for i := range listed.Topics {
			if !listed.Topics[i].Detached {
				names = append(names, listed.Topics[i].Name)
			}
		}
	case kmsg.ConfigResourceTypeBroker:
		for _, b := range r.server.localBrokers() {
			names = append(names, strconv.Itoa(int(b.ID)))
		}
	default:
	}
	return names, nil
}
