package subscription

import (
	"slices"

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

// maxFurtherExpansion bounds the bytes that are decoded for a move beyond the batch of its first message.
const maxFurtherExpansion = 1 << 20

// extracted is the result of a read after a worker took the wanted messages out of it.
type extracted struct {
	*call.ReadResult
	messages []sourceMessage // ascending, from the first wanted one
}

// sourceMessage is a message that is to become a dead letter.
type sourceMessage struct {
	offset      model.Offset
	message     batch.Message
	source      batch.View // the batch that holds the message
	decodeError string     // set if message is a fragment of its batch
}

// extract decodes the wanted messages outside the step, as far as the read has them, and then completes the
// read again with an *extracted. The offsets ascend.
func (m *Machine) extract(h group.Host, ask uint64, a asked, wanted []model.Offset, res *call.ReadResult) {
	lead, unpack := m.lead, m.config.Unpack
	lead.asked[ask] = a
	offset := wanted[0]
	views, parseErr := res.Batches()
	switch {
	case parseErr != nil || len(views) == 0 || offset < views[0].Base() || offset >= views[0].Next():
		m.AskDone(h, ask, nil, model.Errorf(model.Unavailable, "offset %d cannot be read yet", offset))
		return
	case views[0].Compression() != batch.None && unpack == nil:
		m.AskDone(h, ask, nil, model.Errorf(model.DataLoss, "offset %d: %v", offset, views[0].Verify(nil)))
		return
	}
	out := &extracted{ReadResult: res}
	job := &work.Job{
		Flow:     work.Flow{Topic: m.state.Subscription(a.id).Topic()},
		Held:     res.Size(),
		Inline:   res.Size() <= work.InlineBytes,
		Done:     func() { m.AskDone(h, ask, out, nil) },
		Canceled: func() bool { return m.lead != lead },
	}
	selections := selectMessages(views, wanted, res.Filtered, unpack != nil)
	for _, s := range selections {
		job.Bytes += s.view.ExpandedSize()
		job.Inline = job.Inline && s.view.Compression() == batch.None
	}
	job.Run = func() {
		for _, s := range selections {
			out.messages = append(out.messages, s.decode(unpack)...)
		}
	}
	h.Submit(job)
}

// selection is the wanted messages of one batch.
type selection struct {
	view    batch.View
	offsets []model.Offset
}

// selectMessages finds the wanted messages in the batches, of which the first has the first message. It ends at a
// message that is missing or costs too much, so that no dead letter overtakes an earlier one.
func selectMessages(views []batch.View, wanted []model.Offset, gaps []call.Range, canUnpack bool) (out []selection) {
	if len(gaps) > 0 {
		beforeGap, _ := slices.BinarySearch(wanted, gaps[0].From)
		wanted = wanted[:max(beforeGap, 1)]
	}
	expansion := 0
	for i, v := range views {
		count, _ := slices.BinarySearch(wanted, v.Next())
		if count == 0 {
			continue
		}
		if i > 0 {
			expansion += v.ExpandedSize()
		}
		isReadable := canUnpack || v.Compression() == batch.None
		if wanted[0] < v.Base() || !isReadable || expansion > maxFurtherExpansion {
			break
		}
		out = append(out, selection{v, wanted[:count]})
		wanted = wanted[count:]
	}
	return out
}

// decode returns the messages. If the batch cannot be decoded, each has its offset's share of the batch's bytes,
// and the cause.
func (s selection) decode(unpack batch.Unpack) []sourceMessage {
	v, first := s.view, s.offsets[0]
	slicer := batch.Slicer{Unpack: unpack}
	messages, err := slicer.Messages(v, first, s.offsets[len(s.offsets)-1]+1)
	if err == nil && v.StampFlags()&batch.StampVerified == 0 {
		err = v.Verify(unpack)
	}
	out := make([]sourceMessage, len(s.offsets))
	for i, offset := range s.offsets {
		out[i] = sourceMessage{offset: offset, source: v}
		if err == nil {
			out[i].message = messages[offset-first]
		} else {
			out[i].message, out[i].decodeError = fragmentOf(v, offset, err)
		}
	}
	return out
}

func fragmentOf(v batch.View, offset model.Offset, err error) (batch.Message, string) {
	i, size, count := uint64(offset-v.Base()), uint64(len(v)), uint64(v.Count())
	fragment, cause := v[size*i/count:size*(i+1)/count], err.Error()
	if len(fragment) > maxFragmentBytes {
		fragment, cause = fragment[:maxFragmentBytes], cause+" (payload truncated)"
	}
	return batch.Message{Payload: fragment}, cause
}
