package pubsub

import (
	"context"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// pushVersion is the attribute that selects the envelope. Only its current version is supported.
const pushVersion = "x-goog-version"

// convertPush returns the native change that makes a subscription's current settings match a configuration.
func convertPush(config *pubsubpb.PushConfig, current model.Push) (model.Push, error) {
	if config.GetOidcToken() != nil {
		return model.Push{}, model.Errorf(model.Unimplemented, "push_config.oidc_token is not supported, because "+
			"only Google can sign that token; put a credential in the URL, or set a signing secret with the native API")
	}
	if config != nil {
		err := checkFields(config.ProtoReflect(), "push_config.", []string{"push_config.push_endpoint",
			"push_config.attributes", "push_config.pubsub_wrapper.", "push_config.no_wrapper.write_metadata"})
		if err != nil {
			return model.Push{}, err
		}
	}
	for name, value := range config.GetAttributes() {
		if name != pushVersion || value != "v1" && value != "v1beta2" {
			return model.Push{}, unimplemented("push_config.attributes other than " + pushVersion + "=v1")
		}
	}
	p := model.Push{URL: model.PushURL(config.GetPushEndpoint()), Format: model.PushPubSub}
	switch {
	case p.URL == "" && config.GetNoWrapper() != nil, p.URL != "" && p.URL.Origin() == "":
		return model.Push{}, model.Invalid("push_config.push_endpoint",
			"must be an http:// or https:// URL of at most %d ASCII characters, without spaces or a fragment",
			model.MaxPushURLBytes)
	case p.URL == "" && current.URL == "":
		return model.Push{}, nil // there is nothing to remove
	case p.URL == "":
		return model.Push{URL: model.NoPush}, nil
	case config.GetNoWrapper().GetWriteMetadata():
		p.Format = model.PushPubSubMetadata
	case config.GetNoWrapper() != nil:
		p.Format = model.PushRaw
	case config.GetWrapper() == nil && current.Format == model.PushJSON:
		// pushProto shows this native format as no wrapper at all, so a client that writes back what it read keeps it.
		p.Format = model.PushJSON
	}
	return p, nil
}

// updateOf returns the request that changes a subscription's settings. Google's way to pause push is to remove the
// endpoint and set it again, so the settings that this API cannot restore are kept.
func updateOf(found *call.LookupResult, settings model.SubscriptionSettings) *call.UpdateSubscription {
	return &call.UpdateSubscription{
		Subscription:     found.Subscription.Ref(),
		Settings:         settings,
		KeepPushSettings: settings.Push.URL == model.NoPush,
	}
}

// pushProto is empty for a restored subscription, which posts nothing until its endpoint is set again.
func pushProto(p model.Push) *pubsubpb.PushConfig {
	if p.URL == "" || p.Restored {
		return &pubsubpb.PushConfig{}
	}
	config := &pubsubpb.PushConfig{PushEndpoint: string(p.URL), Attributes: map[string]string{pushVersion: "v1"}}
	if p.Format.PostsPayload() {
		config.Wrapper = &pubsubpb.PushConfig_NoWrapper_{
			NoWrapper: &pubsubpb.PushConfig_NoWrapper{WriteMetadata: p.Format == model.PushPubSubMetadata}}
	}
	return config
}

func (s *server) modifyPushConfig(ctx context.Context, req *pubsubpb.ModifyPushConfigRequest) (*emptypb.Empty, error) {
	if err := onlyFields(req, "subscription", "push_config"); err != nil {
		return nil, err
	}
	found, err := s.lookup(ctx, "subscription", req.GetSubscription(), subscriptions)
	if err != nil {
		return nil, err
	}
	push, err := convertPush(req.GetPushConfig(), found.Subscription.Settings.Push)
	if err != nil {
		return nil, err
	}
	if push == (model.Push{}) { // nothing changes, so this needs no permission to manage
		s.recordActivity(ctx, &found.Subscription)
		return &emptypb.Empty{}, nil
	}
	return &emptypb.Empty{}, s.change(ctx, updateOf(found, model.SubscriptionSettings{Push: push}))
}
