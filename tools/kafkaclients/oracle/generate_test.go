//go:build integration

package oracle

import (
	"cmp"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"
)

// values are what a field is set to: mostly a usual one, and sometimes a sentinel, invalid or ignored one.
type values struct{ usual, odd []any }

func usually(usual ...any) values { return values{usual: usual} }

func (v values) or(odd ...any) values { return values{v.usual, odd} }

// fixedValues has the fields that do not depend on the sequence, by "API.Field" or by name. The generator fails for
// a field that it has no values for.
var fixedValues = map[string]values{
	"Partition":  usually(0, 0, 1).or(2, -1, 1000),
	"Partitions": usually(0, 0, 1).or(2, -1, 1000),
	// With a short timeout, Kafka's controller responds before it is done.
	"TimeoutMillis":         usually(timeoutMillis).or(math.MaxInt32),
	"Produce.TimeoutMillis": usually(timeoutMillis).or(0, -1, math.MaxInt32),

	"Acks":                     usually(-1, 1).or(0, 2, -2),
	"TransactionID":            usually(nil, nil).or(nil, nil, "tx"),
	"TransactionalID":          usually(nil).or("tx", ""),
	"TransactionTimeoutMillis": usually(-1, timeoutMillis).or(0, math.MaxInt32),
	"ProducerEpoch":            usually(-1).or(0, 7),

	"ReplicaID":          usually(-1).or(-1, -2, 7),
	"Fetch.ID":           usually(-1).or(-1, -1, 7),
	"Fetch.Epoch":        usually(-1).or(5),
	"MaxWaitMillis":      usually(0, 1).or(-1, 20),
	"MinBytes":           usually(0, 1).or(-1, 1<<30),
	"MaxBytes":           usually(50<<20).or(0, 1, -1, 200, math.MaxInt32),
	"PartitionMaxBytes":  usually(10<<20).or(0, 1, -1, 200, math.MaxInt32),
	"IsolationLevel":     usually(0, 1).or(0, 1, 2),
	"SessionID":          usually(0).or(12345),
	"SessionEpoch":       usually(-1, 0, 0).or(1, -2),
	"FetchOffset":        usually(0, 0, 0, 1, 2, 5).or(-1, -2, 1000, math.MaxInt64),
	"LogStartOffset":     usually(-1).or(0, 3),
	"HighWatermark":      usually(math.MaxInt64).or(-1, 3),
	"ReplicaDirectoryID": usually([16]byte{}).or([16]byte{1}),
	"Rack":               usually("").or("r"),
	"CurrentLeaderEpoch": usually(-1, 0).or(1, -2),
	"LastFetchedEpoch":   usually(-1).or(-2, 1),
	"LeaderEpoch":        usually(-1, 0).or(1, -2),
	"MaxNumOffsets":      usually(1).or(0),
	"Offset":             usually(0, 1, 2, 5).or(-1, -2, 1000, math.MaxInt64),

	"AllowAutoTopicCreation":             usually(false, true),
	"IncludeClusterAuthorizedOperations": usually(false, true),
	"IncludeTopicAuthorizedOperations":   usually(false, true),
	"IncludeAuthorizedOperations":        usually(false, true),
	"IncludeFencedBrokers":               usually(false, true),
	"IncludeSynonyms":                    usually(false, true),
	"IncludeDocumentation":               usually(false, true),
	"RequireStable":                      usually(false, true),
	"ValidateOnly":                       usually(false, false, true),
	"EndpointType":                       usually(1).or(0, 2, 3),
	"ResponsePartitionLimit":             usually(2000, 1, 2, 3).or(0, -1, math.MaxInt32),
	"ClientSoftwareName":                 usually("oracle").or("", "a b"),
	"ClientSoftwareVersion":              usually("1.0").or("", "a b"),
	"NodeID":                             usually(1).or(-1, 9),
	"Mechanism":                          usually("PLAIN").or("", "GSSAPI"),
	"SASLAuthBytes":                      usually([]byte("\x00user\x00secret")).or([]byte{}),

	"CoordinatorType":        usually(0).or(1, 2, 9),
	"SessionTimeoutMillis":   usually(600_000).or(0, -1, 5_999, math.MaxInt32),
	"RebalanceTimeoutMillis": usually(600_000).or(math.MaxInt32),
	"RetentionTimeMillis":    usually(-1).or(math.MaxInt32),
	"ProtocolType":           usually("consumer").or("connect", "", nil),
	"Protocol":               usually("range").or("sticky", "", nil),
	"JoinGroup.Name":         usually("range", "range", "sticky").or(""),
	"MemberAssignment":       usually([]byte("one"), []byte("two")).or([]byte{}),
	"MemberEpoch":            usually(-1).or(0, 3),
	"Reason":                 usually(nil, "a reason").or(""),
	"OffsetCommit.Metadata":  usually(nil, "", "note").or(strings.Repeat("m", 4096), strings.Repeat("m", 4097)),
	"OffsetCommit.Timestamp": usually(-1),
	"StatesFilter":           usually("Stable", "Empty", "CompletingRebalance").or("stable", "Dead", " Empty", "none"),
	"TypesFilter":            usually("classic", "Classic").or("consumer", "none"),

	"NumPartitions":     usually(1, 2, -1).or(0, -2, 3),
	"ReplicationFactor": usually(1, -1).or(0, -2, 2, 3),
	"Replicas":          usually(1).or(9),
	"Count":             usually(3, 4).or(2, 0, -1),
	"ResourceType":      usually(2).or(2, 4, 0, 8, 99),
	"Op":                usually(0, 0, 1).or(2, 3, 9),

	"DescribeACLs.ResourceType": usually(1, 2, 3),
	"DescribeACLs.ResourceName": usually(nil, "a"),
	"ResourcePatternType":       usually(1, 2, 3, 4),
	"Principal":                 usually(nil, "User:a"),
	"Host":                      usually(nil, "*"),
	"Operation":                 usually(1, 3),
	"PermissionType":            usually(1, 2, 3),
}

// listLengths are those of the lists that do not usually have one or two elements. -1 is null.
var listLengths = map[string]values{
	"ForgottenTopics":   usually(0).or(1),
	"ReplicaAssignment": usually(0).or(0, 1),
	"Assignment":        usually(-1).or(0, 1),
	"Configs":           usually(0, 1, 1, 2),
	"ConfigNames":       usually(-1, 1, 2).or(0),
	"StatesFilter":      usually(0, 1).or(2),
	"TypesFilter":       usually(0, 1).or(2),
	"GroupAssignment":   usually(1, 2, 3).or(0),

	"Metadata.Topics":                   usually(-1, 1, 2).or(0, 3),
	"OffsetFetch.Topics":                usually(-1, 1, 2).or(0),
	"DescribeLogDirs.Topics":            usually(-1, 1, 2).or(0),
	"ListPartitionReassignments.Topics": usually(-1, 1, 2).or(0),
	"DescribeTopicPartitions.Topics":    usually(0, 1, 2),
}

// configValues suit some keys and not others. None makes a broker delete records during a sequence.
var configValues = usually("-1", "86400000", "1073741824", "true", "false", "compact", "delete", "zstd", "0.5").
	or("9223372036854775807", "-2", "compact,delete", "delete, compact", "LogAppendTime", " 86400000 ", "x", "", nil)

// uniform returns a number below n. rapid's own integers favor small and extreme values.
func (s *sequence) uniform(n int) int {
	const spread = 0x9e3779b97f4a7c15
	drawn := rapid.Uint64().Draw(s.t, "") ^ rapid.Uint64().Draw(s.t, "")<<20
	drawn *= uint64(2*s.worker + 1) // the workers share one seed
	return int((drawn * spread >> 33) % uint64(n))
}

func (s *sequence) rarely() bool { return s.uniform(16) == 15 }

func (s *sequence) pick(v values) any {
	if len(v.odd) > 0 && s.rarely() {
		return v.odd[s.uniform(len(v.odd))]
	}
	return v.usual[s.uniform(len(v.usual))]
}

// generator fills in one request.
type generator struct {
	*sequence
	api     string
	version int16
	member  *member       // the sender of a group request, or nil
	session *fetchSession // of a Fetch, or nil
	topic   string        // of the enclosing structure
	key     string        // the configuration key of the enclosing structure
}

func (s *sequence) generate(key kmsg.Key, version int16) kmsg.Request {
	s.hasDamagedBatch = false
	s.hasFutureTimestamp = false
	g := generator{sequence: s, api: key.Name(), version: version}
	if len(s.members) > 0 && s.uniform(4) > 0 {
		g.member = s.members[len(s.members)-1-s.uniform(min(len(s.members), 3))]
	}
	if key == kmsg.JoinGroup && s.uniform(2) == 0 {
		g.member = nil
	}
	if key == kmsg.Fetch {
		g.session = s.continuedSession()
	}
	if g.session != nil && !s.rarely() {
		version = g.session.requests[0].GetVersion()
		g.version = version
	}
	req := key.Request()
	g.fill(reflect.ValueOf(req).Elem(), "")
	req.SetVersion(version)
	g.adjust(req)
	return reencode(req)
}

// adjust makes fields agree that clients usually set together.
func (g *generator) adjust(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		byID := req.Version >= 10 && g.uniform(3) == 0
		for i := range req.Topics {
			g.nameOrID(&req.Topics[i].Topic, &req.Topics[i].TopicID, byID)
		}
	case *kmsg.DeleteTopicsRequest:
		for i := range req.Topics {
			g.nameOrID(&req.Topics[i].Topic, &req.Topics[i].TopicID, g.uniform(2) == 0)
		}
	case *kmsg.ApiVersionsRequest:
		if req.ClusterID == nil && !g.rarely() {
			req.NodeID = -1
		}
	case *kmsg.DescribeTopicPartitionsRequest:
		if len(req.Topics) == 0 { // the topics of other sequences must not fill the page
			req.Cursor = cmp.Or(req.Cursor, &kmsg.DescribeTopicPartitionsRequestCursor{})
			req.Cursor.Topic = max(req.Cursor.Topic, g.prefix)
		}
	case *kmsg.InitProducerIDRequest:
		if req.ProducerID >= 0 && !g.rarely() {
			req.ProducerEpoch = 0
		}
	case *kmsg.FetchRequest:
		dropLaterTags(req)
		if g.session != nil {
			g.useSession(req, g.session)
		}
	case *kmsg.JoinGroupRequest:
		for i := range req.Protocols { // Kafka takes them for a change of the member's metadata
			req.Protocols[i].UnknownTags = kmsg.Tags{}
		}
	case *kmsg.ProduceRequest:
		g.addBatches(req)
	}
}

// dropLaterTags resets the tagged fields that kmsg would send although the version lacks them.
func dropLaterTags(req *kmsg.FetchRequest) {
	if req.Version < 15 {
		req.ReplicaState = kmsg.NewFetchRequestReplicaState()
	}
	for _, t := range req.Topics {
		for i := range t.Partitions {
			if req.Version < 17 {
				t.Partitions[i].ReplicaDirectoryID = [16]byte{}
			}
			if req.Version < 18 {
				t.Partitions[i].HighWatermark = math.MaxInt64
			}
		}
	}
}

func (g *generator) nameOrID(name **string, id *[16]byte, byID bool) {
	switch {
	case g.rarely():
	case byID:
		*name = nil
	default:
		*id = [16]byte{}
	}
}

func (g *generator) fill(v reflect.Value, field string) {
	switch kind := v.Kind(); {
	case field == "Version" || field == "Records":
	case field == "UnknownTags":
		if g.rarely() {
			v.Addr().Interface().(*kmsg.Tags).Set(99, []byte("unknown"))
		}
	case kind == reflect.Struct:
		for f, value := range v.Fields() {
			g.fill(value, f.Name)
		}
	case kind == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		g.fillList(v, field)
	case kind == reflect.Pointer && v.Type().Elem().Kind() == reflect.Struct:
		if g.uniform(2) == 0 {
			v.Set(reflect.New(v.Type().Elem()))
			g.fill(v.Elem(), field)
		}
	default:
		value := g.pick(g.valuesOf(field))
		set(v, value)
		if text, _ := value.(string); field == "Name" {
			g.key = text
		}
	}
}

func lookUp(table map[string]values, api, field string) (values, bool) {
	if v, ok := table[api+"."+field]; ok {
		return v, true
	}
	v, ok := table[field]
	return v, ok
}

// fillList mostly leaves out the elements that repeat a name or number.
func (g *generator) fillList(list reflect.Value, field string) {
	lengths, ok := lookUp(listLengths, g.api, field)
	if !ok {
		lengths = usually(1, 1, 2).or(0, 3)
	}
	n := g.pick(lengths).(int)
	if n < 0 {
		return
	}
	list.Set(reflect.MakeSlice(list.Type(), 0, n))
	mayRepeat := g.rarely()
	seen := map[string]bool{}
	for range n {
		element := reflect.New(list.Type().Elem()).Elem()
		g.fill(element, field)
		if identity := identityOf(element); mayRepeat || !seen[identity] {
			seen[identity] = true
			list.Set(reflect.Append(list, element))
		}
	}
}

func set(v reflect.Value, value any) {
	if value == nil {
		return
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	v.Set(reflect.ValueOf(value).Convert(v.Type()))
}

func (g *generator) valuesOf(field string) values {
	if v, ok := lookUp(fixedValues, g.api, field); ok {
		return v
	}
	a, b := g.prefix+"a", g.prefix+"b"
	switch field {
	case "Topic", "TopicNames", "ResourceName":
		names := usually(a, a, a, b).or("", g.prefix+"bad name", g.prefix+strings.Repeat("n", 250), ".")
		if g.api == "CreateTopics" || g.api == "DeleteTopics" {
			names.usual = []any{a, b, b}
		}
		g.topic = g.pick(names).(string)
		return usually(g.topic)
	case "TopicID":
		return g.topicIDValues()
	case "ClusterID":
		return usually(nil, nil, g.clusterID).or("other")
	case "Timestamp":
		return usually(-1, -2, -3, 0, baseTimestamp, baseTimestamp+1, baseTimestamp+5_000, baseTimestamp-5_000).
			or(-4, -5, -6, -7, math.MaxInt64, math.MinInt64)
	case "ProducerID":
		return usually(-1).or(g.anyProducer().id, 1<<40)
	case "Name", "ConfigNames":
		var keys []any
		for _, key := range slices.Sorted(maps.Keys(g.configs)) {
			keys = append(keys, key)
		}
		return usually(keys...).or("unknown.key", "")
	case "Value":
		if g.uniform(3) == 0 {
			return usually(g.configs[g.key])
		}
		return configValues
	}
	return g.groupValues(field)
}

func (g *generator) topicIDValues() values {
	ids := usually([16]byte{9, 9}).or([16]byte{}, [16]byte{9, 9})
	for _, id := range g.topicIDs {
		ids.odd = append(ids.odd, id)
		if g.names[id] == g.topic {
			ids.usual = []any{id}
		}
	}
	return ids
}

func (g *generator) groupValues(field string) values {
	groups := g.groupNames()
	sender := member{generation: -1}
	sender.join.Group = groups[g.uniform(4)/3]
	var instance any
	if g.member != nil {
		sender = *g.member
	} else if g.api == "JoinGroup" && g.uniform(3) == 0 {
		instance = g.pick(usually("i1", "i2"))
	}
	if sender.join.InstanceID != nil {
		instance = *sender.join.InstanceID
	}
	switch field {
	case "Group", "Groups", "CoordinatorKey", "CoordinatorKeys":
		return usually(sender.join.Group).or(groups[0], groups[1], "", g.prefix+"\n", g.prefix+strings.Repeat("g", 300))
	case "MemberID":
		id := sender.join.MemberID
		if g.member != nil && g.api == "SyncGroup" { // the request's own comes first, and then those of assignments
			g.member = g.members[g.uniform(len(g.members))]
		}
		return usually(id).or("", "unknown")
	case "InstanceID":
		return usually(instance).or(nil, "i1", "i2")
	case "Generation":
		return usually(sender.generation).or(sender.generation+1, sender.generation-1, -1, 0)
	case "Metadata":
		subscribe := func(topics ...string) []byte { return (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil) }
		return usually(subscribe(g.prefix+"a"), subscribe(g.prefix+"a"), subscribe(g.prefix+"b")).or([]byte{}, []byte("x"))
	}
	panic("no values for " + g.api + "." + field)
}
