package link

// The code in pieces*.go sends raft messages that are too large for one packet.
//
// A node sends a peer one message at a time, and one piece of it at a time. The peer answers each piece with
// the number of bytes that it holds, and the next piece starts there. A lost piece or answer therefore costs
// one piece, a broken connection loses no progress, and other traffic waits behind at most one piece.
//
//	piece  group | message ID | total bytes | offset | data
//	ack    message ID | offset of the piece that it answers | bytes held
//
// Pieces stay in memory. After a crash of either node, raft sends the message again.
//
// The caller's duties:
//   - Send what Sender.Next returns, and call it after each Ack and about once a second.
//   - Answer each piece with the Ack of Receiver.Take or Piece.Decline, and call Receiver.Expire as often.
//   - Replace both with zero values when the peer restarts.
//
// Invariants:
//   - A Sender holds at most one message per raft group, and a Receiver at most one message.
//   - A Receiver returns a message at most once, and only with all of its bytes in order.
//
// The split is below raft, and not in a protocol for snapshots alone, because the entry that restores a catalog is
// large too. The limits on topics and subscriptions multiply to more than a packet.
