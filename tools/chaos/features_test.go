package main

import "testing"

func TestFlowReportsLostAndUnknownMessages(t *testing.T) {
	f := &flow{received: map[int]bool{}}
	if f.allReceived(t.Context()) == nil {
		t.Error("a load that sent nothing passes")
	}
	f.sent = 2
	if f.receive([]byte("1")); f.allReceived(t.Context()) == nil {
		t.Error("the loss of message 0 passes")
	}
	if f.receive([]byte("0")); f.allReceived(t.Context()) != nil || f.problem != nil {
		t.Errorf("a complete load fails: %v", f.problem)
	}
	if f.receive([]byte("2")); f.problem == nil {
		t.Error("a message that was not sent passes")
	}
}
