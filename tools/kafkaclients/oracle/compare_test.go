//go:build integration

package oracle

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// mismatch is a field in which two responses differ.
type mismatch struct {
	req  kmsg.Request
	path string // the names of the fields, such as ".Topics.Partitions.ErrorCode"; "" if a broker closed the connection
	// The values, with pointers followed. A list that differs in length is given as the identities of its elements.
	theirs, ours any
	within       string // the identities of the enclosing elements
	// The elements of such a list that only one response has.
	unmatched []reflect.Value
	circumstances
}

// circumstances are what a listed difference may depend on, apart from the request.
type circumstances struct {
	hasDamagedBatch    bool // the request has
	hasFutureTimestamp bool // the same
	deletesTopicTwice  bool // the request does, by its name and by its ID
	hasDeletedRecords  bool // an earlier request has
	hasTopicCodec      bool // an earlier request names the key compression.type
	hasTimestampType   bool // an earlier request has the value LogAppendTime
	hasLostLeader      bool // the members are joining again because the leader has left
	hasTiedVote        bool // as many of the joining members prefer one protocol as the other
	isRebalancing      bool // a group in Kafka's response is
	hasException       bool // Kafka's response has UNKNOWN_SERVER_ERROR
	bothHaveRecords    bool // the responses to a Fetch

	shareCircumstances

	sessionRequests []kmsg.Request // the earlier ones of an incremental Fetch
}

func (m mismatch) String() string {
	return fmt.Sprintf("%s%s of %s: Kafka has %.200v, Tapedeck %.200v", versionName(m.req.Key(), m.req.GetVersion()),
		m.path, m.within, fmt.Sprint(m.theirs), fmt.Sprint(m.ours))
}

// kind is equal for mismatches that probably have one cause.
func (m mismatch) kind() string {
	kind := kmsg.NameForKey(m.req.Key()) + m.path
	if m.path == "" || strings.HasSuffix(m.path, "ErrorCode") {
		kind += fmt.Sprint(" ", m.theirs, " ", m.ours)
	}
	return kind
}

// identityFields tell the elements of a list apart. The protocol does not define their order.
var identityFields = []string{"Topic", "TopicID", "Partition", "Group", "Key", "ResourceType", "ResourceName", "Name",
	"MemberID", "ApiKey", "Offset", "GroupID", "FirstOffset"}

// identityOf returns an element's first identity field that is set.
func identityOf(v reflect.Value) string { return identityIn(v, func(value any) any { return value }) }

func identityIn(v reflect.Value, translate func(any) any) (identity string) {
	if v.Kind() != reflect.Struct {
		return fmt.Sprint(v.Interface())
	}
	for _, name := range identityFields {
		field := reflect.Indirect(v.FieldByName(name))
		if !field.IsValid() || (field.IsZero() && !field.CanInt()) {
			continue
		}
		identity += fmt.Sprint(translate(field.Interface()))
		if name != "ResourceType" {
			break
		}
	}
	return identity
}

// comparison walks two responses.
type comparison struct {
	*sequence
	req        kmsg.Request
	mismatches []mismatch
}

// place is a position in a response.
type place struct{ path, field, within, topic string }

func (p place) enter(field string) place {
	return place{p.path + "." + field, field, p.within, p.topic}
}

func (s *sequence) compare(req kmsg.Request, theirs, ours kmsg.Response) []mismatch {
	c := comparison{sequence: s, req: req}
	s.hasException = anyField(reflect.ValueOf(theirs), func(name string, v reflect.Value) bool {
		return name == "ErrorCode" && v.Int() == int64(kerr.UnknownServerError.Code)
	})
	described, _ := theirs.(*kmsg.DescribeGroupsResponse)
	s.isRebalancing = described != nil && strings.Contains(show(described), `Rebalance"`)
	s.deletesTopicTwice = deletesByNameAndID(req, s.names)
	s.bothHaveRecords = hasRecords(reflect.ValueOf(theirs)) && hasRecords(reflect.ValueOf(ours))
	switch {
	case theirs != nil && ours != nil:
		for _, resp := range []kmsg.Response{theirs, ours} {
			mergeTopics(resp)
			s.normalizeShare(resp)
			c.hideOthers(reflect.ValueOf(resp).Elem())
		}
		c.values(place{}, reflect.ValueOf(theirs), reflect.ValueOf(ours))
	case theirs != nil:
		c.add(place{}, responded, closed)
	case ours != nil:
		c.add(place{}, closed, responded)
	}
	return c.mismatches
}

const responded, closed = "responded", "closed"

func (c *comparison) add(at place, theirs, ours any, unmatched ...reflect.Value) {
	c.mismatches = append(c.mismatches, mismatch{c.req, at.path, theirs, ours, at.within, unmatched, c.circumstances})
}

// hideOthers removes the topics and groups that a listing has from other sequences, and topics that say nothing.
func (c *comparison) hideOthers(v reflect.Value) {
	asked := show(c.req)
	isForeign := func(element reflect.Value) bool {
		for _, field := range []string{"Topic", "Group"} {
			name := reflect.Indirect(element.FieldByName(field))
			if name.IsValid() && name.String() != "" && !strings.HasPrefix(name.String(), c.prefix) {
				return !strings.Contains(asked, fmt.Sprintf("%q", name.String()))
			}
		}
		_, listsGroups := c.req.(*kmsg.ListGroupsRequest)
		return listsGroups && element.FieldByName("Group").String() == ""
	}
	for _, field := range v.Fields() {
		if field.Kind() == reflect.Pointer && field.Elem().Kind() == reflect.Struct && isForeign(field.Elem()) {
			field.SetZero()
		}
		if field.Kind() != reflect.Slice || field.Type().Elem().Kind() != reflect.Struct {
			continue
		}
		kept := field.Slice(0, 0)
		for _, element := range field.Seq2() {
			partitions := element.FieldByName("Partitions")
			isEmpty := partitions.IsValid() && partitions.Len() == 0 && !element.FieldByName("ErrorCode").IsValid()
			if !isEmpty && !isForeign(element) {
				c.hideOthers(element)
				kept = reflect.Append(kept, element)
			}
		}
		field.Set(kept)
	}
}

// mergeTopics joins the entries of one topic. Kafka lists the partitions that have failed separately.
func mergeTopics(resp kmsg.Response) {
	fetched, ok := resp.(*kmsg.FetchResponse)
	if !ok {
		return
	}
	var merged []kmsg.FetchResponseTopic
	for _, t := range fetched.Topics {
		isSame := func(m kmsg.FetchResponseTopic) bool { return m.Topic == t.Topic && m.TopicID == t.TopicID }
		if at := slices.IndexFunc(merged, isSame); at >= 0 {
			merged[at].Partitions = append(merged[at].Partitions, t.Partitions...)
		} else {
			merged = append(merged, t)
		}
	}
	fetched.Topics = merged
}

func (c *comparison) values(at place, theirs, ours reflect.Value) {
	theirs, ours = reflect.Indirect(theirs), reflect.Indirect(ours)
	switch {
	case at.field == "UnknownTags" || at.field == "ErrorMessage" || at.field == "Documentation": // texts are our own
	case !theirs.IsValid() || !ours.IsValid():
		if theirs.IsValid() != ours.IsValid() {
			c.add(at, valueOf(theirs), valueOf(ours))
		}
	case theirs.Kind() == reflect.Struct:
		c.structs(at, theirs, ours)
	case theirs.Kind() == reflect.Slice && theirs.Type().Elem().Kind() == reflect.Struct:
		c.lists(at, theirs, ours)
	case at.field == "Records": // see normalizeAcquired
		if a, b := string(theirs.Bytes()), string(ours.Bytes()); a != b {
			c.add(at, a, b)
		}
	case theirs.Kind() == reflect.Slice:
		if a, b := fmt.Sprint(theirs), fmt.Sprint(ours); a != b {
			c.add(at, a, b)
		}
	case !c.scalarsAgree(at, theirs.Interface(), ours.Interface()):
		c.add(at, valueOf(theirs), valueOf(ours))
	}
}

func valueOf(v reflect.Value) any {
	switch {
	case !v.IsValid():
		return nil
	case v.CanInt():
		return int(v.Int())
	}
	return v.Interface()
}

func (c *comparison) scalarsAgree(at place, theirs, ours any) bool {
	switch {
	case isChosen(at.field, theirs) && isChosen(at.field, ours):
		if at.field == "ClusterID" {
			c.clusterID = theirs.(string)
		}
		return c.corresponds(theirs, ours)
	case isEpoch(at.field) && slices.Contains(shareAPIs, kmsg.Key(c.req.Key())) && theirs == int32(0) && ours == int32(0):
		return true // these responses have 0 for none
	case isEpoch(at.field) && theirs.(int32) >= 0 && at.topic != "":
		return theirs.(int32)+c.epochs[at.topic] == ours.(int32)
	case isClockReading(at.field, theirs) && isClockReading(at.field, ours):
		return true
	case at.field == "Port" && theirs.(int32) > 0:
		return strings.HasSuffix(c.tapedeck, fmt.Sprint(":", ours))
	}
	return theirs == ours
}

// structs reports only the error codes if those differ, because the other fields follow from them.
func (c *comparison) structs(at place, theirs, ours reflect.Value) {
	at.topic = c.topicOf(theirs, at.topic)
	if code := theirs.FieldByName("ErrorCode"); code.IsValid() && code.Int() != ours.FieldByName("ErrorCode").Int() {
		c.values(at.enter("ErrorCode"), code, ours.FieldByName("ErrorCode"))
		return
	}
	for f, value := range theirs.Fields() {
		other := ours.FieldByIndex(f.Index)
		if f.Name == "RecordBatches" {
			from := c.fetchOffset(at.topic, int32(theirs.FieldByName("Partition").Int()))
			value, other = reflect.ValueOf(consume(value.Bytes(), from)), reflect.ValueOf(consume(other.Bytes(), from))
		}
		c.values(at.enter(f.Name), value, other)
	}
}

func (c *comparison) fetchOffset(topic string, partition int32) int64 {
	for _, req := range slices.Backward(append(slices.Clip(c.sessionRequests), c.req)) {
		for _, t := range req.(*kmsg.FetchRequest).Topics {
			for _, p := range t.Partitions {
				if c.topicOf(reflect.ValueOf(t), "") == topic && p.Partition == partition {
					return p.FetchOffset
				}
			}
		}
	}
	return 0
}

// lists compares the elements that have the same identity.
func (c *comparison) lists(at place, theirs, ours reflect.Value) {
	asTheirs := func(value any) any {
		if reflect.ValueOf(value).CanInt() || c.theirValue[value] == nil {
			return value
		}
		return c.theirValue[value]
	}
	var theirIdentities, ourIdentities []string
	for _, element := range theirs.Seq2() {
		theirIdentities = append(theirIdentities, identityOf(element))
	}
	for _, element := range ours.Seq2() {
		ourIdentities = append(ourIdentities, identityIn(element, asTheirs))
	}
	const matched = "matched"
	remaining := slices.Clone(ourIdentities)
	var unmatched []reflect.Value
	for i, identity := range theirIdentities {
		j := slices.Index(remaining, identity)
		if j < 0 {
			unmatched = append(unmatched, theirs.Index(i))
			continue
		}
		remaining[j] = matched
		inner := at
		inner.within += "/" + strings.Replace(identity, c.prefix, "", 1)
		c.values(inner, theirs.Index(i), ours.Index(j))
	}
	for j, identity := range remaining {
		if identity != matched {
			unmatched = append(unmatched, ours.Index(j))
		}
	}
	if len(unmatched) > 0 {
		c.add(at, theirIdentities, ourIdentities, unmatched...)
	}
}

// show formats a request or response without its zero fields.
func show(message any) string {
	if message == nil {
		return closed
	}
	v := reflect.ValueOf(message)
	return strings.TrimSuffix(v.Elem().Type().Name(), "Request") + showValue(v, "")
}

func showValue(v reflect.Value, field string) string {
	var parts []string
	switch v = reflect.Indirect(v); {
	case field == "UnknownTags":
		return "some"
	case v.Kind() == reflect.Struct:
		for f, value := range v.Fields() {
			if !value.IsZero() {
				parts = append(parts, f.Name+":"+showValue(value, f.Name))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	case v.Kind() == reflect.String:
		return fmt.Sprintf("%.80q", v.String())
	case field == "Records" && v.Len() >= batchHeaderBytes:
		var b kmsg.RecordBatch
		err := b.ReadFrom(v.Bytes())
		b.Records, b.CRC = nil, 0
		return fmt.Sprint(v.Len(), " bytes ", showValue(reflect.ValueOf(b), ""), err != nil)
	case v.Kind() == reflect.Array:
		return fmt.Sprintf("%x", v.Interface())
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return fmt.Sprintf("%.40q/%d", v.Bytes(), v.Len())
	case v.Kind() == reflect.Slice:
		for _, element := range v.Seq2() {
			parts = append(parts, showValue(element, ""))
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return fmt.Sprint(v.Interface())
}
