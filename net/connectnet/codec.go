package connectnet

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/encoding/protowire"
)

// maxFields is more than the number of packets that a sender's queue can hold.
const maxFields = 2 * queueBytes / packetOverhead

// boundedCodec refuses a stream message with more packets than a peer would send. An
// empty packet takes 2 bytes on the wire and 24 in memory.
type boundedCodec struct{ *connectproto.BinaryCodec }

// UnmarshalRead implements connect.Codec.
func (c boundedCodec) UnmarshalRead(ctx context.Context, src io.Reader, msg any) error {
	buf, ok := src.(*bytes.Buffer)
	if !ok {
		buf = new(bytes.Buffer)
		if _, err := buf.ReadFrom(src); err != nil {
			return err
		}
	}
	for data, fields := buf.Bytes(), 0; len(data) > 0; fields++ {
		if fields == maxFields {
			return fmt.Errorf("the message has more than %d packets", maxFields)
		}
		_, _, size := protowire.ConsumeField(data)
		if size < 0 {
			return protowire.ParseError(size)
		}
		data = data[size:]
	}
	return c.BinaryCodec.UnmarshalRead(ctx, buf, msg)
}
