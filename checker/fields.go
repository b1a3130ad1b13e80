package checker

import "strings"

// fieldSet lists the fields of one kind of JSON object whose absence must not be taken for zero. Write writes them
// all, whatever their values. requiredFields decides which ones a line needs.
type fieldSet struct {
	path  string // of the object, such as "publish.messages"
	names []string
	paths []string // of each name, such as "publish.messages.payload"
}

func expect(path string, names ...string) fieldSet {
	set := fieldSet{path: path, names: names}
	for _, name := range names {
		set.paths = append(set.paths, strings.TrimPrefix(path+"."+name, "."))
	}
	return set
}

var (
	lineFields       = expect("", "client", "call")
	publishFields    = expect("publish", "topic", "partition", "messages", "offset")
	publishedFields  = expect("publish.messages", "payload")
	fetchFields      = expect("fetch", "topic", "partition", "offset", "high_watermark")
	fetchedFields    = expect("fetch.messages", "offset", "payload")
	pullFields       = expect("pull", "subscription", "member")
	pulledFields     = expect("pull.messages", "offset", "payload")
	ackFields        = expect("ack", "subscription", "member", "generation", "partition", "next", "cursor")
	logFields        = expect("log", "topic", "partition", "log_start", "high_watermark")
	logMessageFields = expect("log.messages", "offset", "payload")

	// nestedFields are the objects inside a line.
	nestedFields = []fieldSet{
		publishFields, publishedFields, fetchFields, fetchedFields, pullFields, pulledFields, ackFields,
		logFields, logMessageFields,
		expect("pull.skipped", "partition", "to"),
		expect("nack", "subscription", "member", "generation", "partition", "offset"),
		expect("leave", "subscription", "member"),
		expect("drain", "subscription", "member", "partition", "delivery", "offsets"),
		expect("extend", "subscription", "partition", "offset", "delivery"),
		expect("seek", "subscription", "to"),
		expect("seek.offsets", "partition", "offset"),
		expect("seek.cursors", "partition", "offset"),
		expect("describe", "subscription"),
		expect("describe.partitions", "partition", "cursor", "high_watermark", "log_start"),
		expect("describe_topic", "topic"),
		expect("describe_topic.partitions", "partition", "high_watermark", "log_start"),
		expect("create.cursors", "partition", "offset"),
		expect("cursors", "subscription"),
		expect("cursors.partitions", "partition", "offset"),
	}
)

// absentFields returns the paths of the expected fields that a decoded line lacks.
func absentFields(fields any, isOperation bool) (absent []string) {
	if isOperation {
		absent = lineFields.appendAbsent(absent, fields)
	}
	for _, set := range nestedFields {
		outer, list, isList := strings.Cut(set.path, ".")
		object := fieldOf(fields, outer)
		if object == nil {
			continue
		}
		if !isList {
			absent = set.appendAbsent(absent, object)
			continue
		}
		items, _ := fieldOf(object, list).([]any)
		for _, item := range items {
			absent = set.appendAbsent(absent, item)
		}
	}
	return absent
}

func (s fieldSet) appendAbsent(absent []string, object any) []string {
	for i, name := range s.names {
		value, isPresent := lookupField(object, name)
		isList := name == "messages" || name == "offsets" // Write writes an empty list as null
		if !isPresent || (value == nil && !isList) {
			absent = append(absent, s.paths[i])
		}
	}
	return absent
}

// fieldOf returns a field of a decoded object, or nil.
func fieldOf(object any, name string) any {
	value, _ := lookupField(object, name)
	return value
}

// lookupField ignores case, as encoding/json does.
func lookupField(object any, name string) (value any, isPresent bool) {
	fields, _ := object.(map[string]any)
	if value, isPresent = fields[name]; isPresent {
		return value, true
	}
	found := ""
	for key := range fields { // order: finds the greatest
		if strings.EqualFold(key, name) {
			found = max(found, key)
		}
	}
	if found == "" {
		return nil, false
	}
	return fields[found], true
}
