//go:build integration

package oracle

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// translation pairs the values that each broker chooses for itself.
type translation struct {
	ourValue, theirValue map[any]any         // topic, member, producer, session and cluster IDs
	names                map[[16]byte]string // of Kafka's topic IDs
	epochs               map[string]int32    // Tapedeck's leader epoch of each topic; Kafka's is 0
	clusterID            string              // Kafka's
}

func newTranslation() translation {
	return translation{ourValue: map[any]any{}, theirValue: map[any]any{}, names: map[[16]byte]string{},
		epochs: map[string]int32{}}
}

// isChosen reports whether a field's value can be one that the broker chose.
func isChosen(field string, value any) bool {
	switch field {
	case "TopicID":
		return value != [16]byte{}
	case "ProducerID":
		return value != int64(-1)
	case "SessionID":
		return value != int32(0)
	case "MemberID", "LeaderID", "ClusterID":
		text, isText := value.(string)
		return isText && text != ""
	}
	return false
}

func isEpoch(field string) bool {
	return strings.HasSuffix(field, "LeaderEpoch") || field == "LastFetchedEpoch"
}

// corresponds reports whether two values stand for the same thing, and pairs them if both are new.
func (tr *translation) corresponds(theirs, ours any) bool {
	if tr.ourValue[theirs] == nil && tr.theirValue[ours] == nil {
		tr.ourValue[theirs], tr.theirValue[ours] = ours, theirs
	}
	return tr.ourValue[theirs] == ours
}

func (tr *translation) ours(theirs any) any {
	if ours, ok := tr.ourValue[theirs]; ok {
		return ours
	}
	return theirs
}

// reencode returns a copy that has only the fields of the request's version.
func reencode(req kmsg.Request) kmsg.Request {
	decoded := kmsg.RequestForKey(req.Key())
	decoded.SetVersion(req.GetVersion())
	if err := decoded.ReadFrom(req.AppendTo(nil)); err != nil {
		panic(fmt.Sprintf("%s: %v", show(req), err))
	}
	return decoded
}

func (tr *translation) forTapedeck(req kmsg.Request) kmsg.Request {
	req = reencode(req)
	tr.translate(reflect.ValueOf(req), "", "")
	return req
}

func (tr *translation) translate(v reflect.Value, field, topic string) {
	switch v = reflect.Indirect(v); {
	case !v.IsValid() || field == "UnknownTags":
	case v.Kind() == reflect.Struct:
		topic = tr.topicOf(v, topic)
		for f, value := range v.Fields() {
			tr.translate(value, f.Name, topic)
		}
	case field == "Records":
		replaceProducer(v.Bytes(), func(id int64) int64 { return tr.ours(id).(int64) })
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for _, element := range v.Seq2() {
			tr.translate(element, field, topic)
		}
	case isEpoch(field) && v.Int() >= 0:
		v.SetInt(v.Int() + int64(tr.epochs[topic]))
	case v.Comparable() && isChosen(field, v.Interface()):
		v.Set(reflect.ValueOf(tr.ours(v.Interface())))
	}
}

// topicOf returns the topic that a structure in Kafka's terms names, or else the enclosing one.
func (tr *translation) topicOf(v reflect.Value, enclosing string) string {
	if name := reflect.Indirect(v.FieldByName("Topic")); name.IsValid() && name.String() != "" {
		return name.String()
	}
	if id := v.FieldByName("TopicID"); id.IsValid() {
		return tr.names[id.Interface().([16]byte)]
	}
	return enclosing
}
