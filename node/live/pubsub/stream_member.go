package pubsub

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// streamMember is the member under which a stream pulls.
//
// The streams of one client_id use that client's members, so a stream that reconnects finds its leases counted toward
// its flow control, on any node. A client can also have several streams at once, and no node knows which of them are
// open. Pull sequences settle that: they start at the stream's opening time, and the coordinator refuses a lower one.
// Every stream begins with the client's first member, and takes the next one whenever a newer stream has displaced it.
type streamMember struct {
	name     model.MemberID
	sequence uint64 // of the next pull

	client string // the hash of the client_id; empty: the member ends with the stream
	number int    // among the client's members
	stream uint64 // see call.Buffered
}

func newStreamMember(clientID string) streamMember {
	// Without an ID, a stream cannot be matched with the earlier ones of its client.
	if clientID == "" {
		return streamMember{name: randomMember("stream"), sequence: 1}
	}
	hash := sha256.Sum256([]byte(clientID))
	// The jitter separates streams that open at the same tick of a clock.
	opened := uint64(time.Now().Add(rand.N(time.Millisecond)).UnixNano())
	m := streamMember{client: fmt.Sprintf("%x", hash[:8]), sequence: opened, stream: opened}
	m.next()
	return m
}

func (m *streamMember) next() {
	m.number++
	m.name = model.MemberID(fmt.Sprintf("pubsub-client-%s-%d", m.client, m.number))
}

// isDisplaced reports whether a pull has failed because a newer stream uses the member.
func (m *streamMember) isDisplaced(err error) bool {
	failure, ok := errors.AsType[*model.Error](err)
	return ok && m.client != "" && failure.Field == "pull_sequence"
}
