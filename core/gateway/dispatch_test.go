package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func clientCalls() (calls []call.Client) {
	for _, c := range call.All() {
		if c, ok := c.(call.Client); ok {
			calls = append(calls, c)
		}
	}
	return calls
}

func TestEveryClientCallIsDispatched(t *testing.T) {
	for _, c := range clientCalls() {
		f := newFake(t)
		f.cluster = compat.Latest()
		f.g.Request(1, c, model.Mono(time.Minute))
		if err := f.replies[1].err; err != nil && strings.Contains(err.Message, "is not supported by this version") {
			t.Errorf("%T: %v", c, err)
		}
	}
}
