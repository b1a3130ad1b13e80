package appexec

import (
	"context"
	"testing"

	"connectrpc.com/connect/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tapedeck/tapedeck/client"
)

// scriptedCluster answers each creation with the next error, and repeats the last.
type scriptedCluster struct {
	Cluster
	answers []error
}

func (c *scriptedCluster) CreateTopic(context.Context, Topic) error {
	answer := c.answers[0]
	if len(c.answers) > 1 {
		c.answers = c.answers[1:]
	}
	return answer
}

func (c *scriptedCluster) CreateSubscription(ctx context.Context, _ Subscription) error {
	return c.CreateTopic(ctx, Topic{})
}

func TestCreationSurvivesASlowMachine(t *testing.T) {
	timeout := &client.Error{Code: connect.CodeDeadlineExceeded, Maybe: true}
	notSent := &client.Error{Code: connect.CodeDeadlineExceeded, Reason: client.ReasonNotSent}
	exists := &client.Error{Code: connect.CodeAlreadyExists}
	pubsubTimeout := status.Error(codes.Unavailable, "no response before the deadline")
	for name, c := range map[string]struct {
		answers  []error
		succeeds bool
	}{
		"the first attempt is lost":      {[]error{timeout, nil}, true},
		"the first attempt is not sent":  {[]error{notSent, nil}, true},
		"the first attempt takes effect": {[]error{timeout, exists}, true},
		"the Pub/Sub API times out":      {[]error{pubsubTimeout, status.Error(codes.AlreadyExists, "")}, true},
		"the name is given twice":        {[]error{exists, nil}, false},
		"no attempt is answered":         {[]error{timeout}, false},
	} {
		for _, options := range []Options{{Topics: []Topic{{}}}, {Subscriptions: []Subscription{{}}}} {
			r := &run{Options: options}
			if err := r.createResources(t.Context(), &scriptedCluster{answers: c.answers}); (err == nil) != c.succeeds {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
}
