package subscription

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// AttributeDecodeError marks the dead letter of a message whose batch cannot be decoded,
// and holds the error. The payloads of the batch's dead letters, joined in offset order,
// are the stored batch.
const AttributeDecodeError = "tapedeck.dead-letter.decode-error"

// maxFragmentBytes keeps such a dead letter below the size limit of a batch.
const maxFragmentBytes = model.MaxRequestBytes - 64<<10

// extracted is the result of a read after a worker took one message out of it.
type extracted struct {
	*call.ReadResult
	offset      model.Offset
	message     batch.Message
	appendTime  model.Wall
	source      batch.View // the batch that holds the message
	decodeError string     // set if message is a fragment of its batch
}

// extract decodes the message at an offset outside the step, and then completes the
// read again with an *extracted.
func (m *Machine) extract(h group.Host, ask uint64, a asked, offset model.Offset, res *call.ReadResult) {
	lead, unpack := m.lead, m.config.Unpack
	lead.asked[ask] = a
	v, parseErr := batch.ParseHeader(res.Run)
	switch {
	case parseErr != nil || offset < v.Base() || offset >= v.Next():
		m.AskDone(h, ask, nil, model.Errorf(model.Unavailable, "offset %d cannot be read yet", offset))
		return
	case v.Compression() != batch.None && unpack == nil:
		m.AskDone(h, ask, nil, model.Errorf(model.DataLoss, "offset %d: %v", offset, v.Verify(nil)))
		return
	}
	out := &extracted{ReadResult: res, offset: offset, appendTime: v.AppendTime(), source: v}
	h.Submit(&work.Job{
		Flow: work.Flow{Topic: m.state.Subscription(a.id).Topic()}, Bytes: v.ExpandedSize(), Held: len(v),
		Inline:   v.Compression() == batch.None && len(v) <= work.InlineBytes,
		Run:      func() { out.message, out.decodeError = messageOrFragment(v, offset, unpack) },
		Done:     func() { m.AskDone(h, ask, out, nil) },
		Canceled: func() bool { return m.lead != lead },
	})
}

// messageOrFragment returns the message at an offset. If the batch cannot be decoded, it
// returns that offset's share of the batch's bytes, and the cause.
func messageOrFragment(v batch.View, offset model.Offset, unpack batch.Unpack) (batch.Message, string) {
	slicer := batch.Slicer{Unpack: unpack}
	messages, err := slicer.Messages(v, offset, offset+1)
	if err == nil && v.StampFlags()&batch.StampVerified == 0 {
		err = v.Verify(unpack)
	}
	if err == nil {
		return messages[0], ""
	}
	i, size, count := uint64(offset-v.Base()), uint64(len(v)), uint64(v.Count())
	fragment, cause := v[size*i/count:size*(i+1)/count], err.Error()
	if len(fragment) > maxFragmentBytes {
		fragment, cause = fragment[:maxFragmentBytes], cause+" (payload truncated)"
	}
	return batch.Message{Payload: fragment}, cause
}
