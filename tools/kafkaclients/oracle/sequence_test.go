//go:build integration

package oracle

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

const (
	maxSteps      = 40
	timeoutMillis = 60_000
)

// frequencies favor the requests that build up state. All others have 1.
var frequencies = map[kmsg.Key]int{kmsg.Produce: 8, kmsg.Fetch: 9, kmsg.ListOffsets: 3, kmsg.JoinGroup: 3,
	kmsg.SyncGroup: 3, kmsg.OffsetCommit: 4, kmsg.OffsetFetch: 3, kmsg.InitProducerID: 2, kmsg.CreateTopics: 2,
	kmsg.IncrementalAlterConfigs: 2, kmsg.DescribeConfigs: 2}

// sequence is one test case. Its topics and groups have a prefix of their own.
type sequence struct {
	*pair
	t      *rapid.T
	worker int
	prefix string
	link   // for the requests that do not block
	translation

	topicIDs  [][16]byte // Kafka's, of all topics so far
	producers []*producer
	members   []*member
	history   []string

	fetchSessions   []*fetchSession // all so far
	sessionDiverged bool            // the latest one may differ between the brokers

	circumstances
	diverged bool // the brokers' states differ, so the sequence ends
}

// link is a connection to each broker.
type link struct{ toKafka, toTapedeck *client }

func (p *pair) newLink() link { return link{&client{address: p.kafka}, &client{address: p.tapedeck}} }

func (l link) close() {
	l.toKafka.close()
	l.toTapedeck.close()
}

func newSequence(t *rapid.T, p *pair, worker int, prefix string) *sequence {
	return &sequence{pair: p, t: t, worker: worker, prefix: prefix, link: p.newLink(), translation: newTranslation()}
}

func (s *sequence) run() {
	create := createTopic(s.prefix+"a", 2)
	if s.uniform(6) == 5 {
		create.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}}
	}
	if s.uniform(6) == 5 {
		create.Topics[0].Configs = append(create.Topics[0].Configs,
			kmsg.CreateTopicsRequestTopicConfig{Name: "message.timestamp.type", Value: new("LogAppendTime")})
	}
	s.step(create)
	s.step(&kmsg.MetadataRequest{Version: 2, Topics: []kmsg.MetadataRequestTopic{}}) // for the cluster's ID
	var apis []kmsg.ApiVersionsResponseApiKey
	for _, api := range s.apis {
		for range max(1, frequencies[kmsg.Key(api.ApiKey)]) {
			apis = append(apis, api)
		}
	}
	for steps := 1 + s.uniform(maxSteps); steps > 0 && !s.diverged; steps-- {
		api := apis[s.uniform(len(apis))]
		version := api.MaxVersion - int16(s.uniform(int(api.MaxVersion-api.MinVersion)+1))
		s.step(s.generate(kmsg.Key(api.ApiKey), version))
	}
}

func (s *sequence) step(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		s.join(req)
		s.deleteIfUnused(req.Group)
	case *kmsg.SyncGroupRequest:
		s.sync(req)
	case *kmsg.LeaveGroupRequest:
		s.exchange(s.link, req)
		s.completeRebalance(req.Group)
	case *kmsg.FetchRequest:
		s.fetch(req)
	case *kmsg.DeleteRecordsRequest:
		s.hasDeletedRecords = true
		s.exchange(s.link, req)
	case *kmsg.OffsetCommitRequest:
		s.exchange(s.link, req)
		s.deleteIfUnused(req.Group)
	case *kmsg.ProduceRequest:
		if s.hasTimestampType { // two batches must not share a millisecond at only one of the brokers
			time.Sleep(2 * time.Millisecond)
		}
		isClosed := s.exchange(s.link, req) == nil
		// A closed connection does not tell which batches a broker has stored, so a listed difference could go unseen.
		if isClosed && (len(req.Topics) > 1 || (len(req.Topics) == 1 && len(req.Topics[0].Partitions) > 1)) {
			s.diverged = true
		}
		// Kafka stores only the last batch for a partition that is named twice, and no response shows that.
		if req.Acks == 0 && repeats(reflect.ValueOf(req)) {
			s.diverged = true
		}
	case *kmsg.InitProducerIDRequest:
		s.addProducer(s.exchange(s.link, req))
	case *kmsg.CreateTopicsRequest, *kmsg.DeleteTopicsRequest, *kmsg.CreatePartitionsRequest,
		*kmsg.AlterConfigsRequest, *kmsg.IncrementalAlterConfigsRequest:
		s.hasTimestampType = s.hasTimestampType || matches(`LogAppendTime`, show(req))
		s.hasTopicCodec = s.hasTopicCodec || matches(`Name:"compression\.type"`, show(req))
		s.exchange(s.link, req)
		s.toKafka.awaitMetadata()
		s.learnTopics()
	case *kmsg.SASLHandshakeRequest, *kmsg.SASLAuthenticateRequest:
		s.exchange(s.link, req)
		s.close() // a broker may expect a token next
	default:
		s.exchange(s.link, req)
	}
}

// exchange sends a request to both brokers, compares the responses, and returns Kafka's.
func (s *sequence) exchange(l link, req kmsg.Request) kmsg.Response { return s.finish(s.begin(l, req)) }

// pending is a request that has been sent to both brokers.
type pending struct {
	req          kmsg.Request
	theirs, ours chan kmsg.Response
}

func (s *sequence) begin(l link, req kmsg.Request) pending {
	p := pending{req: reencode(req), theirs: make(chan kmsg.Response, 1), ours: make(chan kmsg.Response, 1)}
	translated := s.forTapedeck(req)
	go func() { p.theirs <- l.toKafka.call(req) }()
	go func() { p.ours <- l.toTapedeck.call(translated) }()
	return p
}

func (s *sequence) finish(p pending) kmsg.Response {
	theirs, ours := <-p.theirs, <-p.ours
	s.history = append(s.history, show(p.req))
	if _, joins := p.req.(*kmsg.JoinGroupRequest); joins && theirs == nil && ours == nil {
		s.t.Fatalf("a rebalance did not end:\n%s", strings.Join(s.history, "\n"))
	}
	s.judge(p.req, theirs, ours)
	return theirs
}

func (s *sequence) judge(req kmsg.Request, theirs, ours kmsg.Response) {
	mismatches := s.compare(req, theirs, ours)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests[versionName(req.Key(), req.GetVersion())]++
	var unlisted []mismatch
	for _, m := range mismatches {
		d := explain(m)
		if d == nil {
			unlisted = append(unlisted, m)
			continue
		}
		s.listed[d.subject]++
		s.diverged = s.diverged || (d.diverges && changesState(req))
		s.sessionDiverged = s.sessionDiverged || (d.diverges && req.Key() == kmsg.Fetch.Int16())
	}
	// After a divergence, other parts of the response, and concurrent responses, can differ for the same reason.
	if len(unlisted) > 0 && !s.diverged {
		m := unlisted[0]
		s.diverged = true
		detail := fmt.Sprintf("%s\nrequests:\n  %s\nKafka:    %s\nTapedeck: %s", m, strings.Join(s.history, "\n  "),
			show(theirs), show(ours))
		detail = strings.ReplaceAll(detail, s.prefix, "")
		if !*survey {
			s.t.Fatal(detail)
		}
		if known, ok := s.unlisted[m.kind()]; !ok || len(detail) < len(known) {
			s.unlisted[m.kind()] = detail
		}
	}
}

func changesState(req kmsg.Request) bool {
	switch kmsg.Key(req.Key()) {
	case kmsg.Produce, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.LeaveGroup, kmsg.OffsetCommit, kmsg.OffsetDelete,
		kmsg.DeleteGroups, kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.DeleteRecords,
		kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.InitProducerID, kmsg.ConsumerGroupHeartbeat,
		kmsg.ShareGroupHeartbeat, kmsg.ShareFetch, kmsg.ShareAcknowledge, kmsg.AlterShareGroupOffsets,
		kmsg.DeleteShareGroupOffsets:
		return true
	default:
		return false
	}
}

// learnTopics pairs the IDs and leader epochs of the sequence's topics, whatever versions it uses.
func (s *sequence) learnTopics() {
	req := kafkatest.Metadata(s.prefix+"a", s.prefix+"b")
	req.Version = 12
	theirs := s.toKafka.call(req).(*kmsg.MetadataResponse)
	ours := s.toTapedeck.call(req).(*kmsg.MetadataResponse)
	for _, t := range ours.Topics {
		if len(t.Partitions) > 0 {
			s.epochs[*t.Topic] = t.Partitions[0].LeaderEpoch
		}
	}
	for _, t := range theirs.Topics {
		if t.ErrorCode == 0 && !slices.Contains(s.topicIDs, t.TopicID) {
			s.topicIDs = append(s.topicIDs, t.TopicID)
			s.names[t.TopicID] = *t.Topic
		}
	}
	if !s.diverged {
		s.judge(req, theirs, ours)
	}
}

func (s *sequence) cleanUp() {
	s.closeFetchSessions()
	for _, c := range []*client{s.toKafka, s.toTapedeck} {
		for _, group := range s.groupNames() {
			leave := &kmsg.LeaveGroupRequest{Version: 3, Group: group}
			for _, m := range describeGroup(c, group).Members {
				leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID})
			}
			if len(leave.Members) > 0 {
				c.call(leave)
			}
		}
		c.call(&kmsg.DeleteGroupsRequest{Groups: s.groupNames()})
		c.call(&kmsg.DeleteTopicsRequest{Version: 3, TimeoutMillis: timeoutMillis,
			TopicNames: []string{s.prefix + "a", s.prefix + "b"}})
	}
	s.close()
	for _, m := range s.members {
		m.close()
	}
}
