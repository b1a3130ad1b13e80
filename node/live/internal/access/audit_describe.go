package access

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// describeForAudit returns a call's name and, for a change, its arguments.
func describeForAudit(c call.Client) (action, detail string) {
	var request any = c
	if admin, ok := c.(*call.Admin); ok {
		request = admin.Request
	}
	switch r := request.(type) {
	case *call.CheckAccess:
		return r.Action, ""
	case *call.WithOptions:
		action, detail = describeForAudit(&call.Admin{Request: r.Request})
		return action, strings.Join(append([]string{detail}, fields("Options.", reflect.ValueOf(r.Options))...), " ")
	case *call.ChangePolicy:
		return describePolicyChange(&r.Change)
	case *call.PauseSubscription:
		if r.Resume {
			return "ResumeSubscription", "Subscription=" + r.Subscription
		}
	case *call.DismissDeadLetters: // fields would leave out partition 0 and offset 0
		if r.Only != nil {
			return "DismissDeadLetters", fmt.Sprintf("Topic=%s Message=%d/%d", r.Topic, r.Partition, *r.Only)
		}
		return "DismissDeadLetters", fmt.Sprintf("Topic=%s Partition=%d End=%d", r.Topic, r.Partition, r.End)
	case *call.SkipMessage: // fields would leave out partition 0 and offset 0
		detail = fmt.Sprintf("Subscription=%s Message=%d/%d Discard=%t", r.Subscription, r.Partition, r.Offset, r.Discard)
		if r.End != 0 {
			detail += fmt.Sprintf(" Through=%d", r.End-1)
		}
		return "SkipMessage", detail
	}
	value := reflect.Indirect(reflect.ValueOf(request))
	if call.PropertiesOf(c).Audited() {
		detail = strings.Join(fields("", value), " ")
	}
	return strings.TrimSuffix(value.Type().Name(), "Call"), detail
}

// fields lists a struct's nonzero fields. It omits those that can hold message data: filters, and
// the content of lists other than offsets.
func fields(prefix string, v reflect.Value) (out []string) {
	for field, value := range v.Fields() {
		switch name := prefix + field.Name; {
		case field.Type == reflect.TypeFor[model.Start]():
			out = append(out, name+"="+describeStart(value.Interface().(model.Start)))
		case value.IsZero():
		case field.Type == reflect.TypeFor[*model.Offset]():
			out = append(out, fmt.Sprintf("%s=%v", name, value.Elem()))
		case field.Type == reflect.TypeFor[call.GroupRef](), field.Type == reflect.TypeFor[call.GroupMemberRef]():
			out = append(out, fields(prefix, value)...)
		case reflect.Indirect(value).Kind() == reflect.Struct:
			out = append(out, fields(name+".", reflect.Indirect(value))...)
		case field.Type == reflect.TypeFor[[]call.GroupOffset]():
			out = append(out, name+"="+describeOffsets(value.Interface().([]call.GroupOffset)))
		case field.Name == "KafkaConfig", field.Name == "RemoveKafkaConfig", field.Name == "Lost",
			name == "Config.Values":
			out = append(out, fmt.Sprintf("%s=%v", name, value))
		case field.Name == "Filter", value.Kind() == reflect.Slice && name != "Offsets" && name != "Partitions":
			out = append(out, name+"=(set)")
		default:
			out = append(out, fmt.Sprintf("%s=%v", name, value))
		}
	}
	return out
}

// describeOffsets leaves out the metadata, which is arbitrary text.
func describeOffsets(offsets []call.GroupOffset) string {
	const maxListedBytes = maxFieldBytes / 2 // leaves room for the other fields
	var text strings.Builder
	for i, o := range offsets {
		if text.Len() >= maxListedBytes {
			return fmt.Sprintf("[%s and %d more]", &text, len(offsets)-i)
		}
		if i > 0 {
			text.WriteByte(' ')
		}
		fmt.Fprintf(&text, "%s/%d@%d", o.Topic, o.Partition, o.Offset)
	}
	return "[" + text.String() + "]"
}

func describeStart(s model.Start) string {
	at := time.Unix(0, int64(s.Time)).UTC().Format(time.RFC3339Nano)
	return map[model.StartKind]string{
		model.StartEarliest: "earliest", model.StartLatest: "latest",
		model.StartOffsets: "offsets", model.StartSnapshot: "snapshot",
		model.StartTime: at, model.StartEventTime: "event-time:" + at,
	}[s.Kind]
}

func describeRule(c *auth.Change) string {
	if c.Source == "" {
		return c.Rule.String()
	}
	return c.Rule.String() + " Source=" + c.Source
}

func describePolicyChange(c *auth.Change) (action, detail string) {
	switch c.Op {
	case auth.CreateToken:
		expires := "never"
		if c.Token.Expires != 0 {
			expires = time.Unix(0, int64(c.Token.Expires)).UTC().Format(time.RFC3339)
		}
		return "CreateToken", fmt.Sprintf("ID=%s Principal=%s Expires=%s", c.Token.Hash.ID(), c.Token.Principal, expires)
	case auth.RevokeToken:
		return "RevokeToken", "ID=" + c.TokenID
	case auth.GrantPermission:
		return "GrantPermission", describeRule(c)
	case auth.RevokePermission:
		return "RevokePermission", describeRule(c)
	case auth.DeleteQuota:
		return "DeleteQuota", "Principal=" + c.Quota.Principal
	}
	return "SetQuota", strings.Join(fields("", reflect.ValueOf(c.Quota)), " ")
}
