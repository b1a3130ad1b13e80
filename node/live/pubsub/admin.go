package pubsub

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (s *server) adminHandlers() handlers {
	return handlers{
		"CreateTopic":            unary(s.createTopic),
		"GetTopic":               unary(s.getTopic),
		"UpdateTopic":            unary(s.updateTopic),
		"DeleteTopic":            unary(s.deleteTopic),
		"ListTopics":             unary(s.listTopics),
		"ListTopicSubscriptions": unary(s.listTopicSubscriptions),
		"ListTopicSnapshots":     unary(s.listTopicSnapshots),
		"CreateSubscription":     unary(s.createSubscription),
		"GetSubscription":        unary(s.getSubscription),
		"UpdateSubscription":     unary(s.updateSubscription),
		"DeleteSubscription":     unary(s.deleteSubscription),
		"ListSubscriptions":      unary(s.listSubscriptions),
		"ModifyPushConfig":       unary(s.modifyPushConfig),
		"CreateSnapshot":         unary(s.createSnapshot),
		"GetSnapshot":            unary(s.getSnapshot),
		"UpdateSnapshot":         unary(s.updateSnapshot),
		"DeleteSnapshot":         unary(s.deleteSnapshot),
		"ListSnapshots":          unary(s.listSnapshots),
		"Seek":                   unary(s.seek),
	}
}

// change submits a metadata change.
func (s *server) change(ctx context.Context, request call.Request) error {
	_, err := submit[*call.Done](ctx, s, &call.Admin{Request: request})
	return err
}

// lookup returns the current definition of a topic, subscription or snapshot.
func (s *server) lookup(ctx context.Context, field, name string, c collection) (*call.LookupResult, error) {
	request := &call.Lookup{Fresh: true}
	var err error
	if c == topics {
		request.Topic, err = nativeTopic(field, name)
	} else {
		request.Alias = name
		_, err = parseName(field, name, c)
	}
	if err != nil {
		return nil, err
	}
	return submit[*call.LookupResult](ctx, s, request)
}

// deleteByAlias deletes a subscription or snapshot.
func (s *server) deleteByAlias(ctx context.Context, field, name string, c collection) (*emptypb.Empty, error) {
	found, err := s.lookup(ctx, field, name, c)
	if err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, s.change(ctx, &call.DeleteSubscription{Subscription: found.Subscription.Ref()})
}

// fieldSet holds the names of top-level fields.
type fieldSet map[string]bool

// applyMask copies the fields of mask from update to current, and returns their top-level names.
// It skips output-only fields, and immutable ones that keep their value.
func applyMask(current, update proto.Message, mask *fieldmaskpb.FieldMask, immutable ...string) (fieldSet, error) {
	if len(mask.GetPaths()) == 0 {
		return nil, model.Invalid("update_mask", "must name at least one field")
	}
	changed := fieldSet{}
	for _, path := range mask.GetPaths() {
		if _, err := fieldmaskpb.New(current, path); err != nil {
			return nil, model.Invalid("update_mask", "%.200q is not a field of %s", path, proto.MessageName(current))
		}
		names := strings.Split(path, ".")
		to, from := current.ProtoReflect(), update.ProtoReflect()
		switch field := to.Descriptor().Fields().ByTextName(names[0]); {
		case outputOnly(field):
		case !slices.Contains(immutable, names[0]):
			copyField(to, from, names)
			changed[names[0]] = true
		case !to.Get(field).Equal(from.Get(field)):
			return nil, model.Invalid("update_mask", "%s cannot be changed", names[0])
		}
	}
	return changed, nil
}

func copyField(to, from protoreflect.Message, path []string) {
	switch field := to.Descriptor().Fields().ByName(protoreflect.Name(path[0])); {
	case len(path) > 1:
		copyField(to.Mutable(field).Message(), from.Get(field).Message(), path[1:])
	case from.Has(field):
		to.Set(field, from.Get(field))
	default:
		to.Clear(field)
	}
}

// durationRange is the allowed values of a duration field and the value of an unset one.
type durationRange struct{ least, most, unset time.Duration }

func (r durationRange) parse(field string, d *durationpb.Duration) (time.Duration, error) {
	if d == nil {
		return r.unset, nil
	}
	if v := d.AsDuration(); !d.IsValid() || v < r.least || v > r.most {
		return 0, model.Invalid(field, "%v is not a valid duration from %v to %v", v, r.least, r.most)
	}
	return d.AsDuration(), nil
}
