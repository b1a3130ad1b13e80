//go:build integration

package live_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// costCase is an encoded request.
type costCase struct {
	name    string // the field that was enlarged, and how
	data    []byte
	entries int // in its lists
}

// similarName is the name of a topic of the fixture if i is below similarTopics, and a missing one otherwise.
func similarName(i int) string { return fmt.Sprintf("orders-%06d", i) }

func missingName(i int) string { return similarName(similarTopics + i) }

// The limits of docs/reference/limits.md.
const (
	maxListEntries     = 1 << 18
	maxPublishMessages = model.MaxRequestBytes / batch.Overhead
	maxTextBytes       = 64 << 10
	maxKafkaBytes      = 512 << 10
	maxKafkaLoginBytes = 64 << 10
)

// kafkaListLimits are the limits of lists other than the request's size. A topic of a Produce request counts
// twice, with its partition.
var kafkaListLimits = map[kmsg.Key]int{kmsg.Produce: 20_000 / 2, kmsg.LeaveGroup: 1000}

// lastVersionWithNames has the APIs whose highest version gives topics by ID. In the samples, those IDs are unknown.
var lastVersionWithNames = map[kmsg.Key]int16{
	kmsg.Produce: 12, kmsg.Fetch: 12, kmsg.OffsetCommit: 9, kmsg.OffsetFetch: 9}

// listLimits are the limits below maxListEntries, by message and field.
var listLimits = map[protoreflect.FullName]int{
	"tapedeck.v1.PublishRequest.messages":      maxPublishMessages,
	"tapedeck.v1.ScheduleRequest.messages":     10_000,
	"tapedeck.v1.CancelScheduledRequest.ids":   10_000,
	"tapedeck.v1.TailCursor.positions":         model.MaxPartitions,
	"google.pubsub.v1.PublishRequest.messages": 1000,
}

// rpcCases returns the sample, and for each field the largest requests that differ from the sample in that field.
// Lists have 1/scale of their limit.
func rpcCases(sample proto.Message, scale int) []costCase {
	encode := func(name string, m proto.Message, entries int) costCase {
		data := must(proto.Marshal(m))
		return costCase{name, append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(data))), data...), entries}
	}
	cases := []costCase{encode("sample", sample, 0)}
	for _, path := range fieldPaths(sample.ProtoReflect().Descriptor(), nil) {
		field, name := path[len(path)-1], ""
		for _, f := range path {
			name += "." + string(f.Name())
		}
		for _, shape := range []string{"repeated", "distinct"} {
			m := proto.Clone(sample)
			parent := descend(m.ProtoReflect(), path[:len(path)-1])
			switch distinct := shape == "distinct"; {
			case field.IsList():
				cases = append(cases, encode(name+" "+shape, m, fillList(parent, field, scale, distinct)))
			case field.IsMap() && distinct:
				entries := parent.Mutable(field).Map()
				for i := range maxListEntries / scale {
					entries.Set(protoreflect.ValueOfString(missingName(i)).MapKey(), protoreflect.ValueOfString(""))
				}
				cases = append(cases, encode(name+" distinct", m, entries.Len()))
			case field.Kind() == protoreflect.BytesKind && distinct:
				parent.Set(field, protoreflect.ValueOfBytes(make([]byte, (model.MaxRequestBytes-1024)/scale)))
				cases = append(cases, encode(name+" long", m, 0))
			case field.Kind() == protoreflect.StringKind && distinct:
				parent.Set(field, protoreflect.ValueOfString(strings.Repeat("x", maxTextBytes)))
				cases = append(cases, encode(name+" long", m, 0))
			case field.Kind() == protoreflect.StringKind && slices.Contains([]string{".topic", ".subscription"}, name):
				old := parent.Get(field).String()
				parent.Set(field, protoreflect.ValueOfString(old[:strings.LastIndex(old, "/")+1]+missingName(0)))
				cases = append(cases, encode(name+" missing", m, 0))
			}
		}
	}
	return cases
}

// fieldPaths returns the paths to the fields of a request and of the messages in it. Further down, only lists and
// maps count.
func fieldPaths(d protoreflect.MessageDescriptor, prefix []protoreflect.FieldDescriptor,
) (paths [][]protoreflect.FieldDescriptor) {
	const maxDepth = 3
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		path := append(slices.Clone(prefix), f)
		isTextMap := f.IsMap() && f.MapValue().Kind() == protoreflect.StringKind
		isValue := !f.IsMap() && (len(prefix) == 0 || f.Kind() == protoreflect.BytesKind)
		if f.IsList() || isTextMap || isValue {
			paths = append(paths, path)
		}
		if f.Message() != nil && !f.IsMap() && len(path) < maxDepth {
			paths = append(paths, fieldPaths(f.Message(), path)...)
		}
	}
	return paths
}

// descend returns the message at a path. In a list, that is the first element.
func descend(m protoreflect.Message, path []protoreflect.FieldDescriptor) protoreflect.Message {
	for _, f := range path {
		if !f.IsList() {
			m = m.Mutable(f).Message()
			continue
		}
		list := m.Mutable(f).List()
		if list.Len() == 0 {
			list.AppendMutable()
		}
		m = list.Get(0).Message()
	}
	return m
}

// fillList repeats a list's first element, and returns the list's length.
func fillList(m protoreflect.Message, f protoreflect.FieldDescriptor, scale int, distinct bool) int {
	list := m.Mutable(f).List()
	if list.Len() == 0 {
		list.Append(list.NewElement())
	}
	first, limit := list.Get(0), maxListEntries-10 // the sample has a few entries itself
	if lower, ok := listLimits[f.FullName()]; ok {
		limit = lower
	}
	if f.Kind() == protoreflect.StringKind {
		limit = min(limit, model.MaxRequestBytes/(len(first.String())+len(missingName(0))+4))
	}
	for i := 1; i < limit/scale; i++ {
		if distinct {
			list.Append(vary(f, first, i))
		} else {
			list.Append(first)
		}
	}
	return list.Len()
}

// vary returns the i-th variant of a value. A message varies in its offset or key, or else in its first field.
func vary(f protoreflect.FieldDescriptor, v protoreflect.Value, i int) protoreflect.Value {
	switch f.Kind() {
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(missingName(i))
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes(binary.AppendUvarint(nil, uint64(i)))
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(uint32(i))
	case protoreflect.Uint64Kind:
		return protoreflect.ValueOfUint64(2 * uint64(i)) // adjacent offsets would merge
	case protoreflect.MessageKind:
		m, fields := proto.Clone(v.Message().Interface()).ProtoReflect(), f.Message().Fields()
		for _, inner := range []protoreflect.FieldDescriptor{fields.ByName("offset"), fields.Get(0)} {
			if inner != nil && inner.Cardinality() != protoreflect.Repeated && inner.Message() == nil {
				m.Set(inner, vary(inner, m.Get(inner), i))
				break
			}
		}
		return protoreflect.ValueOfMessage(m)
	default:
		return v
	}
}

// kafkaCases is rpcCases for a Kafka API.
func kafkaCases(key kmsg.Key, version int16, scale int) []costCase {
	limit := maxKafkaBytes
	switch key {
	case kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate:
		limit = maxKafkaLoginBytes
	case kmsg.Produce:
		limit = model.MaxRequestBytes
	default:
	}
	fresh := func() (kmsg.Request, reflect.Value) {
		req := kafkaSamples()[key]
		req.SetVersion(version)
		return req, reflect.ValueOf(req).Elem()
	}
	encode := func(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }
	sample, root := fresh()
	cases := []costCase{{fmt.Sprintf("v%d sample", version), encode(sample), 0}}
	for _, path := range kafkaPaths(root.Type(), nil) {
		for _, shape := range []string{"repeated", "distinct", "null"} {
			req, root := fresh()
			field, name := kafkaField(root, path), fmt.Sprintf("v%d .%s", version, strings.Join(path, "."))
			isList := field.Kind() == reflect.Slice && field.Type().Elem().Kind() != reflect.Uint8
			entries := 0
			switch {
			case isList && shape == "null": // for some lists, this means all
				field.SetZero()
			case isList:
				fillSlice(field, 1, true)
				one := len(encode(req))
				fillSlice(field, 2, shape == "distinct")
				entries = (limit - one - 16) / max(1, len(encode(req))-one)
				if limit, ok := kafkaListLimits[key]; ok {
					entries = min(entries, limit)
				}
				entries /= scale
				fillSlice(field, entries, shape == "distinct")
			case shape != "repeated":
				continue
			case field.Kind() == reflect.Slice:
				shape = "long"
				field.SetBytes(make([]byte, (limit-1024)/scale))
			default:
				shape = "long"
				setText(field, strings.Repeat("x", 1<<15-1))
			}
			c := costCase{name + " " + shape, encode(req), entries}
			// The request's version may not have the field.
			isNew := !slices.ContainsFunc(cases, func(other costCase) bool { return bytes.Equal(other.data, c.data) })
			if isNew && (entries == 0 || len(c.data) > entries) {
				cases = append(cases, c)
			}
		}
	}
	return cases
}

func isText(t reflect.Type) bool {
	return t == reflect.TypeFor[string]() || t == reflect.TypeFor[*string]()
}

func setText(v reflect.Value, text string) {
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.ValueOf(&text))
	} else {
		v.SetString(text)
	}
}

// kafkaPaths returns the paths to the strings and slices of a struct, at any depth.
func kafkaPaths(t reflect.Type, prefix []string) (paths [][]string) {
	for f := range t.Fields() {
		path := append(slices.Clone(prefix), f.Name)
		if isText(f.Type) || f.Type.Kind() == reflect.Slice {
			paths = append(paths, path)
		}
		if f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct {
			paths = append(paths, kafkaPaths(f.Type.Elem(), path)...)
		}
	}
	return paths
}

func kafkaField(v reflect.Value, path []string) reflect.Value {
	for _, name := range path[:len(path)-1] {
		list := v.FieldByName(name)
		fillSlice(list, 1, false)
		v = list.Index(0)
	}
	return v.FieldByName(path[len(path)-1])
}

// fillSlice makes n copies of a slice's first element. Distinct ones differ in their first name or number.
func fillSlice(list reflect.Value, n int, distinct bool) {
	filled := reflect.MakeSlice(list.Type(), n, n)
	for i := range n {
		element := filled.Index(i)
		if list.Len() > 0 {
			element.Set(list.Index(0))
		}
		if distinct && i > 0 {
			varyKafka(element, i)
		}
	}
	list.Set(filled)
}

func varyKafka(v reflect.Value, i int) bool {
	switch {
	case isText(v.Type()):
		setText(v, missingName(i))
	case v.Kind() == reflect.Int32:
		v.SetInt(int64(i))
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			if field.CanSet() && varyKafka(field, i) {
				break
			}
		}
	default:
		return false
	}
	return true
}
