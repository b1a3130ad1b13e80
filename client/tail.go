package client

import (
	"context"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/internal/session"
)

// tailSilence is several times the interval at which a node responds on an idle stream.
const tailSilence = 15 * time.Second

// Tail reads all partitions of a topic without a subscription. The cluster stores nothing about it, and it needs no
// closing. It is not safe for concurrent use.
type Tail struct {
	// OnSkipped, if set, gets the offsets [from, to) that were deleted before they were read.
	OnSkipped func(partition uint32, from, to uint64)
	// OnTrouble, if set, gets the errors that are retried: a broken stream, or an unavailable partition.
	OnTrouble func(error)
	// OnCaughtUp, if set, is called once, when Messages has yielded every message that was published before
	// Client.Tail was called.
	OnCaughtUp func()

	client    *Client
	request   *tapedeckv1.TailRequest // without its start
	topicID   uint64
	clusterID uint64
	positions []*tapedeckv1.TailPosition // by partition; they are replaced, never changed
	hasWarned bool                       // the last response had a warning
	last      uint32                     // messages by which the positions have yet to move back

	hasCaughtUp bool
}

// Tail finds the start of a reader, which by default is the end of the topic. Tail.Messages then yields every message
// from there on, including all that are published after this call has returned. With the request's StopAtEnd,
// it stops instead when it has caught up.
func (c *Client) Tail(ctx context.Context, r *tapedeckv1.TailRequest) (*Tail, error) {
	if r == nil {
		return nil, missing("request", "a request that names the topic")
	}
	first, err := query(ctx, c, session.Route{}, func(ctx context.Context, n *node) (*tapedeckv1.TailResponse, error) {
		var first *tapedeckv1.TailResponse
		err := c.receiveTail(ctx, n, r, func(res *tapedeckv1.TailResponse) bool {
			first = res
			return false
		})
		return first, err
	})
	if err != nil {
		return nil, err
	}
	t := &Tail{client: c, request: proto.CloneOf(r), topicID: first.GetTopicId(), clusterID: first.GetClusterId()}
	t.takePositions(first)
	return t, nil
}

// Cursor returns the place after the last message that Messages has yielded. As the start of another Tail, it
// continues without a gap or repeat.
func (t *Tail) Cursor() *tapedeckv1.TailCursor {
	cursor := &tapedeckv1.TailCursor{TopicId: t.topicID, ClusterId: t.clusterID, Positions: t.positions, Last: t.last}
	return proto.CloneOf(cursor)
}

// takePositions keeps what the next stream needs of a response.
func (t *Tail) takePositions(res *tapedeckv1.TailResponse) {
	t.move(res.GetPositions()...)
	t.last = res.GetLast()
	if ends := res.GetEnds(); len(ends) > 0 {
		t.request.Ends = ends
	}
}

// resumeRequest returns the request of the next stream.
func (t *Tail) resumeRequest() *tapedeckv1.TailRequest {
	r := t.request
	r.Start = &tapedeckv1.TailRequest_Cursor{Cursor: t.Cursor()}
	r.ReportCaughtUp = t.OnCaughtUp != nil && !t.hasCaughtUp
	if !r.GetReportCaughtUp() && !r.GetStopAtEnd() {
		r.Ends = nil
	}
	return r
}

func (t *Tail) move(positions ...*tapedeckv1.TailPosition) {
	for _, p := range positions {
		for next := uint32(len(t.positions)); next <= p.GetPartition(); next++ {
			t.positions = append(t.positions, &tapedeckv1.TailPosition{Partition: next})
		}
		t.positions[p.GetPartition()] = p
	}
}

// Messages yields each message once, in its partition's order, until ctx ends or StopAtEnd applies. It retries
// through any outage. An error, such as NotFound for a topic that was deleted, is the last thing yielded. With
// StopAtEnd, so is the error of a ctx that ends first. Another loop goes on where the previous one has ended.
func (t *Tail) Messages(ctx context.Context) iter.Seq2[*Message, error] {
	return func(yield func(*Message, error) bool) {
		for failures := 0; !t.hasStopped(); failures++ {
			isOver := false
			_, err := ask(ctx, t.client, session.Route{}, func(ctx context.Context, n *node) (struct{}, error) {
				return watched(ctx, t.client.nodes, n, func(ctx context.Context) (struct{}, error) {
					return struct{}{}, t.client.receiveTail(ctx, n, t.resumeRequest(), func(res *tapedeckv1.TailResponse) bool {
						failures = 0
						isOver = !t.deliver(res, yield) || t.hasStopped()
						return !isOver
					})
				})
			})
			if isOver {
				return
			}
			if ctx.Err() != nil {
				break
			}
			err.Maybe = false
			if !err.isTransient() {
				yield(nil, err)
				return
			}
			t.trouble(err)
			if !sleep(ctx, err.backoff(failures)) {
				break
			}
		}
		// Otherwise the caller would take the messages so far for all of them.
		if t.request.GetStopAtEnd() && !t.hasCaughtUp {
			yield(nil, wrap(ctx.Err()))
		}
	}
}

func (t *Tail) hasStopped() bool { return t.hasCaughtUp && t.request.GetStopAtEnd() }

func (t *Tail) trouble(err error) {
	if t.OnTrouble != nil {
		t.OnTrouble(err)
	}
}

// deliver passes a response on, and reports whether the caller wants more.
func (t *Tail) deliver(res *tapedeckv1.TailResponse, yield func(*Message, error) bool) bool {
	warning := fromStatus(res.GetWarning())
	if warning != nil && !t.hasWarned {
		t.trouble(warning)
	}
	t.hasWarned = warning != nil
	for _, s := range res.GetSkipped() {
		t.move(&tapedeckv1.TailPosition{Partition: s.GetPartition(), Offset: s.GetTo()})
		if t.OnSkipped != nil {
			t.OnSkipped(s.GetPartition(), s.GetFrom(), s.GetTo())
		}
	}
	for _, m := range res.GetMessages() {
		t.move(&tapedeckv1.TailPosition{Partition: m.GetPartition(), Offset: m.GetOffset() + 1})
		if !yield(fetchedMessage(t.request.GetTopic(), m), nil) {
			return false
		}
	}
	t.takePositions(res)
	if res.GetCaughtUp() && !t.hasCaughtUp {
		t.hasCaughtUp = true
		if t.OnCaughtUp != nil {
			t.OnCaughtUp()
		}
	}
	return true
}

func fetchedMessage(topic string, m *tapedeckv1.FetchedMessage) *Message {
	out := &Message{Topic: topic, Partition: m.GetPartition(), Offset: m.GetOffset(), Key: m.GetKey(),
		Payload: m.GetPayload(), Attributes: m.GetAttributes(), Tombstone: m.GetTombstone(),
		ID: m.GetId(), receivedID: m.GetId(),
		AppendTime: time.Unix(0, int64(wall(m.GetAppendTime())))}
	if at := wall(m.GetEventTime()); at != 0 {
		out.EventTime = time.Unix(0, int64(at))
	}
	return out
}

// receiveTail opens a stream at a node. It returns nil only if take has returned false.
func (c *Client) receiveTail(
	ctx context.Context, n *node, req *tapedeckv1.TailRequest, take func(*tapedeckv1.TailResponse) bool,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var isSilent atomic.Bool
	watchdog := time.AfterFunc(tailSilence, func() {
		isSilent.Store(true)
		cancel()
	})
	defer watchdog.Stop()
	// On a slow link, one response can outlast the watchdog and delay health checks. So would its retry.
	ctx = withProgress(ctx, func() {
		watchdog.Reset(tailSilence)
		c.nodes.succeeded(n)
	})
	stream, err := n.tail.Tail(ctx, req)
	if err == nil {
		defer func() { _ = stream.Close() }()
		defer cancel() // before Close, which would otherwise read on
	}
	hasResponded := false
	for err == nil {
		var res *tapedeckv1.TailResponse
		res, err = stream.Receive()
		if err != nil {
			break
		}
		hasResponded = true
		watchdog.Stop() // the caller sets the pace
		if !take(res) {
			return nil
		}
		watchdog.Reset(tailSilence)
	}
	if isSilent.Load() {
		return &Error{Code: connect.CodeUnavailable,
			Message: fmt.Sprintf("%s has sent nothing for %v", n.address, tailSilence)}
	}
	if _, isFromNode := errtext.FromServer(err); hasResponded && !isFromNode {
		// A stream that breaks is retried, whichever code Connect gives the failure.
		return &Error{Code: connect.CodeUnavailable, Message: wrap(err).Message}
	}
	return err
}
