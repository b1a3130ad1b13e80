package batch

import (
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// StampTimes are the stamp flags that bound the timestamps of a batch's messages, from cluster version 4 on.
// They let a partition index the batch without decoding it. Any batch may lack them.
const StampTimes = stampBounded | stampUsesAppendTime | maxStampMillis<<stampMillisShift

const (
	stampBounded        StampFlags = 1 << 4 // the other bits of StampTimes are set
	stampUsesAppendTime StampFlags = 1 << 5 // a message has no event time
	stampReplacesTimes  StampFlags = 1 << 6 // not part of StampTimes, so that only a leader can set it

	stampMillisShift = 16
	maxStampMillis   = 1<<48 - 1
)

// StampLogAppendTime is the StampTimes of a batch whose messages all have its append time as their timestamp, with
// the flag that says so. The messages keep their event times.
const StampLogAppendTime = stampBounded | stampUsesAppendTime | stampReplacesTimes

// HasLogAppendTime reports whether the batch was stamped with StampLogAppendTime.
func (v View) HasLogAppendTime() bool { return v.StampFlags()&stampReplacesTimes != 0 }

// timeItem starts the item of TombstoneAttribute that replaces a message's timestamp.
const timeItem = "time:"

// timeBound collects the StampTimes of a batch.
type timeBound struct {
	eventTime      model.Wall // the highest, or 0
	itemMillis     int64      // the highest timeItem, or 0
	usesAppendTime bool
}

func (b *timeBound) addEventTime(t model.Wall) {
	b.eventTime = max(b.eventTime, t)
	b.usesAppendTime = b.usesAppendTime || t == 0
}

// addItems does not check the other items. If one is invalid, the bound is only higher than it has to be.
func (b *timeBound) addItems(items string) {
	for item := range strings.SplitSeq(items, ",") {
		if number, ok := strings.CutPrefix(item, timeItem); ok {
			millis, _ := strconv.ParseInt(number, 10, 64)
			b.itemMillis = max(b.itemMillis, millis)
		}
	}
}

func (b *timeBound) flags() StampFlags {
	millis := max(b.itemMillis, time.Duration(b.eventTime).Milliseconds())
	if millis > maxStampMillis {
		return 0
	}
	flags := stampBounded | StampFlags(millis)<<stampMillisShift
	if b.usesAppendTime {
		flags |= stampUsesAppendTime
	}
	return flags
}

// TimesOf returns the StampTimes of a batch of these messages.
func TimesOf(messages []Message) StampFlags {
	var bound timeBound
	for i := range messages {
		bound.addEventTime(messages[i].EventTime)
		for _, a := range messages[i].Attributes {
			if a.Name == TombstoneAttribute {
				bound.addItems(a.Value)
			}
		}
	}
	return bound.flags()
}

// VerifyTimes is Verify, and also returns the batch's StampTimes.
func (v View) VerifyTimes(unpack Unpack) (StampFlags, error) {
	_, times, err := v.verifiedBody(unpack)
	return times, err
}

// TimestampBound returns a time in milliseconds that no timestamp in a stamped batch exceeds, if the stamp has one.
func (v View) TimestampBound() (millis int64, ok bool) {
	flags := v.StampFlags()
	millis = int64(flags >> stampMillisShift)
	if flags&stampUsesAppendTime != 0 {
		millis = max(millis, time.Duration(v.AppendTime()).Milliseconds())
	}
	return millis, flags&stampBounded != 0
}
