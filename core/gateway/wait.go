package gateway

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// shortenWait makes a repeated long poll end when its first try would have.
func (a *ask) shortenWait(now model.Mono) {
	left := a.wait - now.Sub(a.started)
	switch r := a.req.(type) {
	case *call.Read:
		if r.Wait > 0 {
			rest := *r
			rest.Wait = max(0, left)
			a.req = &rest
		}
	case *call.Grant:
		if r.Wait > 0 {
			rest := *r
			rest.Wait = max(time.Millisecond, left) // the coordinator has other rules for pulls that do not wait
			a.req = &rest
		}
	}
}
