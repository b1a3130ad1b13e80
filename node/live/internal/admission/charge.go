package admission

import (
	"context"
	"errors"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// Charge is the part of the request budget that the decoded messages of one RPC hold.
type Charge struct {
	control *Control
	body    *body // nil unless the messages come from an HTTP body
	bytes   int64
}

// NewCharge returns an empty charge for the request of ctx.
func (c *Control) NewCharge(ctx context.Context) Charge {
	b, _ := ctx.Value(bodyKey{}).(*body)
	return Charge{control: c, body: b}
}

// Add charges a decoded message in place of its encoding. The message counts even if it is refused.
func (c *Charge) Add(size int) *model.Error {
	if c.body != nil {
		c.body.release()
	}
	c.bytes += int64(size)
	return c.control.Refusal(c.control.Requests.take(int64(size), int64(size)))
}

// ReserveRequest charges size bytes to the request budget until release is called, unless it refuses them.
func (c *Control) ReserveRequest(size int) (release func(), err *model.Error) {
	release = func() { c.Requests.Add(-int64(size)) }
	if err := c.Refusal(c.Requests.take(int64(size), int64(size))); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// Release ends the charge.
func (c *Charge) Release() { c.control.Requests.Add(-c.bytes) }

// HasBody reports whether the request has an HTTP body, which the methods for streams need.
func (c *Charge) HasBody() bool { return c.body != nil }

// ReceiveNext releases a stream's previous message and calls receive. After a message, the stream has
// no deadline until the next one begins.
func (c *Charge) ReceiveNext(receive func() error) error {
	c.control.Requests.Add(-c.bytes - c.body.overhead)
	c.bytes, c.body.overhead = 0, 0
	if err := receive(); err != nil {
		return err
	}
	c.body.idle = true
	_ = c.body.control.SetReadDeadline(time.Time{})
	return nil
}

// Interrupt fails a stream's reads. It may be called during ReceiveNext.
func (c *Charge) Interrupt() { _ = c.body.control.SetReadDeadline(time.Unix(1, 0)) }

// Refusal returns the response to an error from reading or decoding a request, or nil if admission
// did not cause it.
func (c *Control) Refusal(err error) *model.Error {
	if errors.Is(err, errTakenFull) {
		return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, engine.DefaultRetry,
			"this node is already processing %d MiB of requests; retry later", c.Requests.limit>>20)
	}
	refusal, _ := errors.AsType[*model.Error](err)
	return refusal
}
