package connectnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

const (
	// hangAfter is how long an address may take to respond after it has accepted a connection.
	hangAfter     = time.Second
	maxCauseBytes = 400
)

// signs tells Config.Responds whether a process runs at a peer's addresses, also if no packet gets through.
// A proxy that closes the connection or responds with an error of its own is no sign: the process behind it is gone.
type signs struct {
	peer *peer

	mu        sync.Mutex
	byAddress map[string]string
	reported  string

	// Of the current attempt:
	address string
	timer   *time.Timer // runs from the first accepted connection
	isOver  bool        // it has succeeded or failed
	hangs   bool
}

// begin starts an attempt to connect.
func (s *signs) begin() {
	s.peer.mu.Lock()
	address, primary, alternate := s.peer.address, s.peer.primary, s.peer.alternate
	s.peer.mu.Unlock()

	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byAddress, func(a, _ string) bool { return a != primary && a != alternate })
	s.address = address
	s.timer = nil
	s.isOver, s.hangs = false, false
}

// accepted follows each TCP connection. The kernel accepts those for a frozen process too.
func (s *signs) accepted() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil || s.isOver {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(hangAfter, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.timer == timer && !s.isOver {
			s.hangs = true
			s.set(s.address + " accepts connections but does not respond")
		}
	})
	s.timer = timer
}

// connected follows the peer's acceptance of the sender.
func (s *signs) connected() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isOver, s.hangs = true, false
	s.set(s.address + " has accepted its last connection but sends nothing")
}

// end takes the error that has ended an attempt. After a connection that has lasted, the next attempt decides.
func (s *signs) end(err error, lasted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isOver = true
	if s.timer != nil {
		s.timer.Stop()
	}
	op, isNetwork := errors.AsType[*net.OpError](err)
	isTLSAlert := isNetwork && op.Op == "remote error"
	switch {
	case refused(err), tlsnet.Rejected(err), isTLSAlert:
		cause := errtext.Escape(errtext.Shorten(err.Error(), maxCauseBytes), "")
		s.set(fmt.Sprintf("%s responds with an error (%s)", s.address, cause))
	case lasted, s.hangs && isTimeout(err):
	default:
		s.set("")
	}
}

func isTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}

// set needs the lock, which also keeps the reports in order.
func (s *signs) set(sign string) {
	s.byAddress[s.address] = sign
	for _, other := range s.byAddress { // order: there is at most one other
		sign = cmp.Or(sign, other)
	}
	if report := s.peer.net.cfg.Responds; sign != s.reported && report != nil {
		s.reported = sign
		report(s.peer.id, sign)
	}
}
