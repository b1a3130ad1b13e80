package connectnet

import (
	"bytes"
	"testing"

	"connectrpc.com/connect/v2/connectproto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

func TestStreamMessagesHaveAPacketLimit(t *testing.T) {
	for sent, want := range map[int]int{maxFields: maxFields, maxFields + 1: 0} {
		var msg tapedeckv1.StreamRequest
		src := bytes.NewReader(bytes.Repeat([]byte{0x1a, 0}, sent))
		err := boundedCodec{connectproto.NewBinaryCodec()}.UnmarshalRead(t.Context(), src, &msg)
		if len(msg.GetPackets()) != want || (err != nil) != (want == 0) {
			t.Errorf("%d packets: decoded %d, error %v", sent, len(msg.GetPackets()), err)
		}
	}
}
