//go:build integration

package oracle

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchSession is a session that Kafka has opened.
type fetchSession struct {
	id       int32
	requests []kmsg.Request // that Kafka has accepted, oldest first; their number is the next epoch
}

// continuedSession returns the session that a generated Fetch should use, or nil.
func (s *sequence) continuedSession() *fetchSession {
	if len(s.fetchSessions) == 0 || s.sessionDiverged || s.uniform(4) == 0 {
		return nil
	}
	return s.fetchSessions[len(s.fetchSessions)-1]
}

// useSession usually makes req the next request of a session. It may also close it, or have a wrong epoch.
func (g *generator) useSession(req *kmsg.FetchRequest, session *fetchSession) {
	next := len(session.requests)
	req.SessionID = session.id
	req.SessionEpoch = int32(g.pick(usually(next).or(next+1, next-1, 0, -1)).(int))
	if g.uniform(3) == 0 { // a consumer at the end of its partitions
		req.Topics = nil
	}
	if g.uniform(4) == 0 {
		earlier := session.requests[g.uniform(next)].(*kmsg.FetchRequest)
		for _, t := range earlier.Topics {
			forgotten := kmsg.FetchRequestForgottenTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions[:g.uniform(len(t.Partitions)+1)] {
				forgotten.Partitions = append(forgotten.Partitions, p.Partition)
			}
			req.ForgottenTopics = append(req.ForgottenTopics, forgotten)
		}
	}
}

// fetch exchanges a Fetch request, and follows its session.
func (s *sequence) fetch(req *kmsg.FetchRequest) {
	at := slices.IndexFunc(s.fetchSessions, func(session *fetchSession) bool { return session.id == req.SessionID })
	isIncremental := at >= 0 && req.SessionEpoch > 0
	if isIncremental {
		s.sessionRequests = s.fetchSessions[at].requests
	}
	hadDiverged := s.sessionDiverged
	s.sessionDiverged = false
	resp, _ := s.exchange(s.link, req).(*kmsg.FetchResponse)
	s.sessionRequests = nil
	switch {
	case resp == nil || resp.SessionID == 0:
		s.sessionDiverged = s.sessionDiverged || hadDiverged
	case isIncremental:
		s.fetchSessions[at].requests = append(s.fetchSessions[at].requests, req)
	default:
		s.fetchSessions = append(s.fetchSessions, &fetchSession{id: resp.SessionID, requests: []kmsg.Request{req}})
	}
}

// closeFetchSessions keeps the brokers' caches from filling up, after which each would decline other sessions.
func (s *sequence) closeFetchSessions() {
	for _, session := range s.fetchSessions {
		req := &kmsg.FetchRequest{Version: 11, ReplicaID: -1, SessionID: session.id, SessionEpoch: -1}
		s.toKafka.call(req)
		s.toTapedeck.call(s.forTapedeck(req))
	}
}
