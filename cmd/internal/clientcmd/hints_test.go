package clientcmd

import (
	"strings"
	"testing"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/client"
)

func TestARequestThatWasNotSentNamesTheServer(t *testing.T) {
	notSent := &client.Error{Code: connect.CodeUnavailable, Reason: client.ReasonNotSent, Message: "failed"}
	if err := new(Flags).explain(notSent); !strings.Contains(err.Error(), "cannot reach") {
		t.Error(err)
	}
}
