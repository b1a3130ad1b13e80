package client

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// NackWithError is Nack with the reason of the failure. If this was the message's last attempt,
// its dead letter carries up to 1,024 bytes of the error's text. err may be nil.
func (m *Message) NackWithError(delay time.Duration, err error) {
	if m.from != nil {
		m.from.nack(delay, call.NackDetail{Error: errorText(err)})
	}
}

// Reject dead-letters a message at once, with the text of err, which may be nil. Use it for
// failures that no retry can fix. Later messages of the partition or key are redelivered as
// after a Nack.
//
// If the subscription has no dead-letter topic, the message is
// nacked instead and WithTrouble gets the broker's error. After Ack or Nack, Reject does nothing.
func (m *Message) Reject(err error) {
	if m.from != nil {
		m.from.nack(0, call.NackDetail{Error: errorText(err), Reject: true})
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return call.NackError(fmt.Sprint(err)) // unlike Error, it survives a nil pointer
}

// WithContinueOnError keeps Run and RunBatch going after the handler returns an error. They nack
// as usual and pass the error to report, one call at a time. report may be nil.
func WithContinueOnError(report func(error)) SubscriberOption {
	if report == nil {
		report = func(error) {}
	}
	return func(c *subscriberConfig) { c.handlerErrors = report }
}
