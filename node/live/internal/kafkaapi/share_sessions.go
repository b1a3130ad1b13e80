package kafkaapi

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const (
	// shareCallTimeout bounds the calls of a request, apart from its wait for records. franz-go closes the connection
	// five seconds after that wait, which would release all its records.
	shareCallTimeout = 4 * time.Second
	maxMemberIDBytes = 1024
)

// shareSession returns the session of a ShareFetch or ShareAcknowledge request. Only the former may open one.
func (r *request) shareSession(group, member *string, epoch int32) (*shareSession, *kafka.Error) {
	key := shareSessionKey{Group: orEmpty(group), Member: orEmpty(member)}
	if model.ValidateGroupName("group", key.Group) != nil || key.Member == "" || len(key.Member) > maxMemberIDBytes {
		return nil, kafka.Errorf(kafka.InvalidRequest, "the request needs a valid group ID and member ID")
	}
	if login := access.SessionOf(r.ctx); login != nil {
		key.Principal = login.Principal
		check := &call.CheckAccess{Permission: auth.Consume, Group: key.Group, Action: r.header.key.Name()}
		// After any other failure, the calls for the partitions fail too, with codes that clients retry.
		if _, err := submit[*auth.Policy](r.ctx, r, check, 0); err != nil && err.Code == model.PermissionDenied {
			return nil, groupError(err)
		}
	}
	if epoch != shareOpeningEpoch || r.header.key != kmsg.ShareFetch {
		return r.server.shareSessions.Continue(key, epoch)
	}
	r.conn.firstShareSession.Do(func() { r.conn.leaveControl = r.server.node.Control.Enter() })
	return r.server.shareSessions.Open(key, r.conn, r.server.node.Control.Streams.Hold(engine.ClientOf(r.ctx)))
}

// monotonic returns the time by which sessions measure their locks.
func (s *Server) monotonic() model.Mono { return model.Mono(time.Since(s.started)) }

// closeShareSession releases a session's records. After a failure, their locks expire instead.
func (r *request) closeShareSession(s *shareSession, end sharegroup.End) {
	nacks := s.Close(r.server.monotonic(), end)
	parallel(len(nacks), func(i int) { r.cleanUp(nacks[i]) })
}

// cleanUp makes a call even if the client has left.
func (r *request) cleanUp(c call.Client) {
	ctx, cancel := context.WithTimeout(r.sessionContext(), shareCallTimeout)
	defer cancel()
	_, _ = r.settle(ctx, c)
}

// endShareSessions follows the last request of a connection.
func (c *conn) endShareSessions() {
	if c.leaveControl == nil {
		return
	}
	defer c.leaveControl()
	r := &request{server: c.server, conn: c, ctx: access.WithKafkaNeeds(c.session, aclNeeds[kmsg.ShareAcknowledge])}
	end := sharegroup.ClientLeft
	switch {
	case c.server.accepting.Err() != nil:
		end = sharegroup.NodeStopped
	case c.wasRefused.Load():
		end = sharegroup.RequestRefused
	}
	for _, s := range c.server.shareSessions.Disconnect(c) {
		r.closeShareSession(s, end)
	}
}
