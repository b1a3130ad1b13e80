package admission

import (
	"context"
	"errors"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// errTakenFull ends the reading of a body for which there is no room.
var errTakenFull = errors.New("the request memory limit is reached")

// reservation is the memory of a request that is being read and decoded.
type reservation struct {
	hold *Hold
	// authorize is asked once, before the hold exceeds SmallRequestBytes. It may be nil.
	authorize func() *model.Error
}

func (r *reservation) authorizeGrowth(bytes int) error {
	if r.authorize == nil || r.hold.Bytes()+bytes <= SmallRequestBytes {
		return nil
	}
	if err := r.authorize(); err != nil {
		return err
	}
	r.authorize = nil
	return nil
}

func (r *reservation) take(bytes int) error {
	if err := r.authorizeGrowth(bytes); err != nil {
		return err
	}
	if !r.hold.Take(bytes) {
		return errTakenFull
	}
	return nil
}

// expect refuses a request that take would refuse before its end, if nothing changed meanwhile. It reserves nothing.
func (r *reservation) expect(bytes int) error {
	if err := r.authorizeGrowth(bytes); err != nil {
		return err
	}
	if !r.hold.Fits(bytes) {
		return errTakenFull
	}
	return nil
}

// AuthorizeLarge makes the body of ctx's request fail with the error of authorize, if it has one, before it takes
// more than SmallRequestBytes. The gateway refuses smaller requests after they are decoded.
func AuthorizeLarge(ctx context.Context, authorize func() *model.Error) {
	if x := bodyOf(ctx); x != nil {
		x.authorize = authorize
	}
}

// Charge is the part of the request budget that the decoded messages of one RPC hold.
type Charge struct {
	control *Control
	body    *body // nil unless the messages come from an HTTP body
	hold    *Hold
}

// NewCharge returns an empty charge for the request of ctx.
func (c *Control) NewCharge(ctx context.Context) Charge {
	return Charge{control: c, body: bodyOf(ctx), hold: c.Requests.Hold(engine.ClientOf(ctx))}
}

// Add charges a decoded message in place of its encoding.
func (c *Charge) Add(size int) *model.Error {
	if c.body != nil {
		c.body.release()
	}
	if !c.hold.Take(size) {
		return c.control.Refusal(errTakenFull)
	}
	return nil
}

// Release ends the charge.
func (c *Charge) Release() { c.hold.Release() }

// HasBody reports whether the request has an HTTP body, which the methods for streams need.
func (c *Charge) HasBody() bool { return c.body != nil }

// ReceiveNext releases a stream's previous message and calls receive. After a message, the stream has
// no deadline until the next one begins.
func (c *Charge) ReceiveNext(receive func() error) error {
	c.hold.Release()
	c.body.hold.Trim(c.body.bytes)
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
			"this node is already processing %d MiB of requests, or this client's share of them; retry later",
			c.Budgets.RequestBytes>>20)
	}
	refusal, _ := errors.AsType[*model.Error](err)
	return refusal
}
