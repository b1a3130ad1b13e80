package clientcmd

import (
	"strings"
	"testing"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/client"
)

func TestAnOlderNodeIsNotCalledUnreachable(t *testing.T) {
	for code, isUnreachable := range map[connect.Code]bool{
		connect.CodeUnavailable:   true,
		connect.CodeUnimplemented: false,
	} {
		err := new(Flags).explain(&client.Error{Code: code, Reason: client.ReasonNotSent, Message: "failed"})
		if strings.Contains(err.Error(), "cannot reach") != isUnreachable {
			t.Errorf("%v: %v", code, err)
		}
	}
}
