package batch

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestTimestampBound(t *testing.T) {
	const ms model.Wall = 1e6
	items := func(value string) Message {
		return Message{EventTime: ms, Attributes: []Attribute{{TombstoneAttribute, value}}}
	}
	for name, c := range map[string]struct {
		messages []Message
		want     int64 // -1: no bound
	}{
		"event times":         {[]Message{{EventTime: 7*ms + 1}, {EventTime: 3 * ms}}, 7},
		"the append time":     {[]Message{{EventTime: 7 * ms}, {}}, 100},
		"ahead of the append": {[]Message{{EventTime: 700 * ms}, {}}, 700},
		"before 1970":         {[]Message{{EventTime: -5 * ms}}, 0},
		"a Kafka timestamp":   {[]Message{items("tombstone,time:40")}, 40},
		"too large":           {[]Message{items("time:9223372036854775807")}, -1},
	} {
		v := Encode(c.messages, Options{})
		flags, err := v.VerifyTimes(nil)
		if err != nil || flags != TimesOf(c.messages) {
			t.Errorf("%s: VerifyTimes gives %x (%v), and TimesOf %x", name, flags, err, TimesOf(c.messages))
		}
		v.StampWith(0, 100*ms, flags)
		if got, ok := v.TimestampBound(); ok != (c.want >= 0) || (ok && got != c.want) {
			t.Errorf("%s: the bound is %d, %t; want %d", name, got, ok, c.want)
		}
	}
}

func BenchmarkVerify(b *testing.B) {
	messages := make([]Message, 1000)
	for i := range messages {
		messages[i] = Message{Payload: make([]byte, 100), EventTime: model.Wall(i), Attributes: []Attribute{{"a", "b"}}}
	}
	v := Encode(messages, Options{})
	b.SetBytes(int64(len(v)))
	for b.Loop() {
		if err := v.Verify(nil); err != nil {
			b.Fatal(err)
		}
	}
}
