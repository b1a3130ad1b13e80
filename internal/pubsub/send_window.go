package pubsub

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	minWindowBytes = 128 << 10
	windowTime     = time.Second
	// maxUnreadAge closes the window of a client that is frozen or full, so that other clients get the new messages.
	maxUnreadAge = 3 * time.Second
	// minPullBytes keeps a window that is almost full from causing pulls of single messages.
	minPullBytes = 32 << 10
)

// sendWindow limits the bytes that a stream has sent and its client has not read: to minWindowBytes, plus what the
// client has read within windowTime. So it doubles with each round trip until it fits the link.
//
// The buffers of sockets and proxies would take megabytes. The responses to acks and extensions would wait behind them,
// and Python's library sends no further request meanwhile, so the leases of messages that it has read would expire.
type sendWindow struct {
	mu          sync.Mutex
	member      model.MemberID // of the latest delivery
	sent        []sentDelivery // the unread ones, in ascending order
	recentReads []windowRead
}

type sentDelivery struct {
	number uint64
	bytes  int
	at     time.Time
}

type windowRead struct {
	at    time.Time
	bytes int
}

// room returns the size of the next response, or 0.
func (w *sendWindow) room(now time.Time) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.recentReads = slices.DeleteFunc(w.recentReads, func(r windowRead) bool { return now.Sub(r.at) >= windowTime })
	room := minWindowBytes
	for _, r := range w.recentReads {
		room += r.bytes
	}
	for _, d := range w.sent {
		room -= d.bytes
	}
	isStalled := len(w.sent) > 0 && now.Sub(w.sent[0].at) >= maxUnreadAge
	if room < minPullBytes || isStalled || len(w.sent) == call.MaxUnreadDeliveries {
		return 0
	}
	return room
}

func (w *sendWindow) add(member model.MemberID, delivery uint64, bytes int, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// The numbers start over if the subscription is created again.
	end, _ := slices.BinarySearchFunc(w.sent, delivery, func(d sentDelivery, n uint64) int {
		return cmp.Compare(d.number, n)
	})
	w.member = member
	w.sent = append(w.sent[:end], sentDelivery{delivery, bytes, now})
}

func (w *sendWindow) unread() (member model.MemberID, deliveries []uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range w.sent {
		deliveries = append(deliveries, d.number)
	}
	return w.member, deliveries
}

// noteRead takes the coordinator's answer: which of the deliveries that it was asked about are still unread.
func (w *sendWindow) noteRead(asked, unread []uint64, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	read := windowRead{at: now}
	w.sent = slices.DeleteFunc(w.sent, func(d sentDelivery) bool {
		_, wasAsked := slices.BinarySearch(asked, d.number)
		_, isUnread := slices.BinarySearch(unread, d.number)
		if !wasAsked || isUnread {
			return false
		}
		read.bytes += d.bytes
		return true
	})
	if read.bytes > 0 {
		w.recentReads = append(w.recentReads, read)
	}
}
