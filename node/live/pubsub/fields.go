package pubsub

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// onlyFields returns Unimplemented if m has an unknown field or a set field that is not listed.
// Fields that Google adds later are therefore refused rather than ignored. Output-only fields pass.
//
// "retry_policy" allows that field with any content, "retry_policy.minimum_backoff" allows it with
// the listed subfields, and "bigquery_config." allows it only if it is empty.
func onlyFields(m proto.Message, supported ...string) error {
	return checkFields(m.ProtoReflect(), "", supported)
}

func checkFields(m protoreflect.Message, prefix string, supported []string) error {
	if unknown := m.GetUnknown(); len(unknown) > 0 {
		number, _, _ := protowire.ConsumeTag(unknown)
		return unimplemented(fmt.Sprintf("field number %d of %s", number, m.Descriptor().FullName()))
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		path := prefix + string(field.Name())
		if !m.Has(field) || slices.Contains(supported, path) || outputOnly(field) {
			continue
		}
		if !slices.ContainsFunc(supported, func(s string) bool { return strings.HasPrefix(s, path+".") }) {
			return unimplemented(path)
		}
		if err := checkFields(m.Get(field).Message(), path+".", supported); err != nil {
			return err
		}
	}
	return nil
}

// outputOnly reports whether Google ignores a field in requests. For satisfies_pzs only a comment says so.
func outputOnly(field protoreflect.FieldDescriptor) bool {
	behavior, _ := proto.GetExtension(field.Options(), annotations.E_FieldBehavior).([]annotations.FieldBehavior)
	return slices.Contains(behavior, annotations.FieldBehavior_OUTPUT_ONLY) || field.Name() == "satisfies_pzs"
}
