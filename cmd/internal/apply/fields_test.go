package apply

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// notFields lists the API's fields that have no field of their own in a file, with the reason.
var notFields = map[string]string{
	"topic":        "part of name",
	"subscription": "the name",
	"earliest":     "a value of from",
	"latest":       "a value of from",
	"time":         "a value of from",
	"policy":       "cleanup",
	"push":         "its parts are fields",

	"disable_circuit_breaker":    "a value of circuit-breaker",
	"push.signed":                "follows from push-secret-file",
	"push.signing_secret_digest": "follows from push-secret-file",

	"force": "it is not a setting",

	"key_hash":                "the cluster sets it",
	"topic_id":                "the cluster sets it",
	"subscription_id":         "the cluster sets it",
	"create_time":             "the cluster sets it",
	"extended_retention_time": "the cluster sets it",
	"deleted_topic":           "the cluster sets it",
	"push.restored":           "the cluster sets it",
	"push.principal":          "the cluster sets it",
	"share_group":             "the cluster sets it",
	"created_by_share_group":  "the cluster sets it",
	"discards_messages":       "the cluster sets it",

	"push_source": "apply sets it",

	"labels":                "only the Pub/Sub API sets it",
	"alias":                 "pubsub-name, unless the Pub/Sub API has set it",
	"min_retention_time":    "only the Pub/Sub API sets it",
	"exactly_once_delivery": "only the Pub/Sub API sets it",
}

func checkHasFields[R any](t *testing.T, k *kind[R], prefix string, messages ...proto.Message) {
	t.Helper()
	for _, m := range messages {
		descriptor := m.ProtoReflect().Descriptor()
		for _, d := range fieldsOf(descriptor) {
			name := prefix + string(d.Name())
			isField := slices.ContainsFunc(k.fields, func(f field[R]) bool { return f.apiName() == name })
			if !isField && notFields[name] == "" {
				t.Errorf("%s.%s is missing from the file format: add it to the %s, and draw it in round_trip_test.go",
					descriptor.Name(), d.Name(), k.section)
			}
		}
	}
}

func fieldsOf(m protoreflect.MessageDescriptor) (list []protoreflect.FieldDescriptor) {
	for i := range m.Fields().Len() {
		list = append(list, m.Fields().Get(i))
	}
	return list
}

func TestEverySettingOfTheAPIIsAField(t *testing.T) {
	checkHasFields(t, &topics, "", &tapedeckv1.CreateTopicRequest{}, &tapedeckv1.UpdateTopicRequest{},
		&tapedeckv1.Topic{}, &tapedeckv1.Cleanup{})
	checkHasFields(t, &subscriptions, "", &tapedeckv1.CreateSubscriptionRequest{},
		&tapedeckv1.UpdateSubscriptionRequest{}, &tapedeckv1.Subscription{})
	checkHasFields(t, &subscriptions, "push.", &tapedeckv1.PushConfig{}, &tapedeckv1.PushSettings{})
	checkHasFields(t, &grants, "", &tapedeckv1.Rule{})
	checkHasFields(t, &quotas, "", &tapedeckv1.Quota{})
}

func TestEveryValueOfTheAPIHasAName(t *testing.T) {
	for name, counts := range map[string][2]int{
		"cleanup":     {len(tapedeckv1.CleanupPolicy_name), len(cleanupPolicy.schema["enum"].([]string))},
		"mode":        {len(tapedeckv1.Mode_name), len(deliveryMode.schema["enum"].([]string))},
		"push-format": {len(tapedeckv1.PushFormat_name), len(pushFormat.schema["enum"].([]string))},
		"permissions": {len(tapedeckv1.Permission_name), len(permissionNames)},
	} {
		if specified := counts[0] - 1; specified != counts[1] {
			t.Errorf("%s has %d values in the API, and %d in files", name, specified, counts[1])
		}
	}
}

func TestSchemaDescribesEveryField(t *testing.T) {
	text, err := Schema()
	must(t, err)
	var schema struct {
		Properties map[string]struct {
			Items struct {
				Properties map[string]map[string]any
				Required   []string
			}
		}
	}
	must(t, json.Unmarshal(text, &schema))
	for section, names := range allFieldNames() {
		items := schema.Properties[section].Items
		if len(items.Required) == 0 {
			t.Errorf("%s has no required field", section)
		}
		for _, name := range names {
			property := items.Properties[name]
			if description, _ := property["description"].(string); strings.TrimSpace(description) == "" || len(property) < 2 {
				t.Errorf("%s.%s lacks a description or a type: %v", section, name, property)
			}
		}
	}
}

func allFieldNames() map[string][]string {
	return map[string][]string{
		topics.section:        topics.fieldNames(),
		subscriptions.section: subscriptions.fieldNames(),
		grants.section:        grants.fieldNames(),
		quotas.section:        quotas.fieldNames(),
	}
}
