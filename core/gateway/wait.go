package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// shortenWait makes a repeated long poll end when its first try would have.
func (a *ask) shortenWait(now model.Mono) {
	if r, ok := a.req.(*call.Read); ok && r.Wait > 0 {
		rest := *r
		rest.Wait = max(0, a.wait-now.Sub(a.started))
		a.req = &rest
	}
}
