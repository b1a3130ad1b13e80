package apptest

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

const (
	// rebalanceHost runs the members that the fault Rebalance adds. No fault targets it.
	rebalanceHost = "rebalancer"
	// idleMemberSession is how long such a member stays in a consumer group if it cannot leave.
	idleMemberSession = 10 * time.Second
	// idleMemberTimeout limits each of its requests.
	idleMemberTimeout   = 3 * time.Second
	idleMemberHeartbeat = 500 * time.Millisecond
)

// rebalance adds a member to each subscription and consumer group. Other faults may keep a member from
// joining, which is no error.
func (f injection) rebalance() {
	process := f.network.Process(rebalanceHost)
	defer process.Kill()
	cfg := f.clientConfig(process)
	var members sync.WaitGroup
	for _, name := range f.history.subscriptionsInUse() {
		members.Go(func() { f.rebalanceSubscription(cfg, name) })
	}
	members.Go(func() { f.rebalanceGroups(cfg) })
	members.Wait()
}

func (f injection) rebalanceGroups(cfg client.Config) {
	var members sync.WaitGroup
	groups := f.history.groupsInUse()
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		members.Go(func() { f.rebalanceGroup(&idleMember{cfg: cfg, group: name, subscription: groups[name]}) })
	}
	members.Wait()
}

func (f injection) rebalanceSubscription(cfg client.Config, name string) {
	ctx, cancel := context.WithTimeout(f.healed, f.For)
	defer cancel()
	s, err := newClient(cfg).Subscribe(ctx, name)
	if err != nil {
		return
	}
	f.logFault(markFault, "", f.For, "%s: %s for %v", f.Kind, name, f.For)
	_ = s.Run(ctx, func(ctx context.Context, _ *client.Message) error {
		<-ctx.Done()
		return ctx.Err()
	})
}

func (f injection) rebalanceGroup(m *idleMember) {
	// The previous fault may still be joining. Two idle members would take each other for the application's.
	if _, busy := f.rebalancing.LoadOrStore(m.group, true); busy {
		return
	}
	defer f.rebalancing.Delete(m.group)
	defer m.leave()
	// A join lasts until the other members have noticed it, so it does not count toward the fault's duration.
	joining, cancelJoin := context.WithTimeout(f.healed, recoveryTimeout)
	defer cancelJoin()
	joined := m.join(joining)
	if joined == nil {
		return
	}
	if joined.LeaderID == m.id && len(joined.Members) == 1 {
		return // the group has no other member, so nobody has noticed
	}
	f.logFault(markFault, "", f.For, "%s: %s for %v", Rebalance, groupLabel(m.group), f.For)
	ctx, cancel := context.WithTimeout(f.healed, f.For)
	defer cancel()
	// A leader would have to run the application's assignor. The member leaves instead, and another takes over.
	for joined != nil && joined.LeaderID != m.id {
		m.holdAssignment(ctx, joined.Generation)
		joined = m.join(ctx)
	}
}

// idleMember is a member of a Kafka consumer group that takes its share of the partitions and reads none.
type idleMember struct {
	cfg          client.Config
	group        string
	subscription groupSubscription
	id           string // empty until the coordinator has allocated one
	failures     int    // selects the node, so that each failure moves on to the next
}

// join returns the group's next generation, or nil if ctx ends or the group refuses the member.
func (m *idleMember) join(ctx context.Context) *kmsg.JoinGroupResponse {
	request := &kmsg.JoinGroupRequest{Version: 5, Group: m.group, ProtocolType: consumerProtocol,
		SessionTimeoutMillis: int32(idleMemberSession.Milliseconds())}
	metadata := kmsg.ConsumerMemberMetadata{Topics: m.subscription.topics}
	assignors := m.subscription.assignors
	if assignors == nil {
		assignors = []string{"range"} // any will do, because the coordinator assigns
	}
	for _, assignor := range assignors {
		request.Protocols = append(request.Protocols,
			kmsg.JoinGroupRequestProtocol{Name: assignor, Metadata: metadata.AppendTo(nil)})
	}
	for ctx.Err() == nil {
		request.MemberID = m.id
		response, ok := m.call(ctx, request).(*kmsg.JoinGroupResponse)
		if !ok {
			continue
		}
		switch kafka.Code(response.ErrorCode) {
		case kafka.None:
			return response
		case kafka.MemberIDRequired:
			m.id = response.MemberID
		case kafka.UnknownMemberID:
			m.id = ""
		case kafka.InconsistentGroupProtocol, kafka.GroupMaxSizeReached:
			return nil
		default:
			m.failOver(ctx)
		}
	}
	return nil
}

// holdAssignment keeps the member in a generation until ctx ends or the member must join again.
func (m *idleMember) holdAssignment(ctx context.Context, generation int32) {
	// The member needs no assignment, and the heartbeats reveal any error.
	m.call(ctx, &kmsg.SyncGroupRequest{Version: 3, Group: m.group, MemberID: m.id, Generation: generation})
	heartbeat := &kmsg.HeartbeatRequest{Version: 3, Group: m.group, MemberID: m.id, Generation: generation}
	for sleep(ctx, idleMemberHeartbeat) {
		response, ok := m.call(ctx, heartbeat).(*kmsg.HeartbeatResponse)
		if ok && kafka.Code(response.ErrorCode) != kafka.None {
			return
		}
	}
}

// leave also runs after Heal, so that the group does not wait for the member's session to expire.
func (m *idleMember) leave() {
	if m.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), idleMemberTimeout)
	defer cancel()
	for ctx.Err() == nil {
		request := &kmsg.LeaveGroupRequest{Version: 2, Group: m.group, MemberID: m.id}
		response, ok := m.call(ctx, request).(*kmsg.LeaveGroupResponse)
		if !ok {
			continue
		}
		if code := kafka.Code(response.ErrorCode); code == kafka.None || code == kafka.UnknownMemberID {
			return
		}
		m.failOver(ctx)
	}
}

func (m *idleMember) failOver(ctx context.Context) {
	m.failures++
	sleep(ctx, pollInterval)
}

// call sends a request to one node, which forwards it to the coordinator. Without a response, it returns nil.
func (m *idleMember) call(ctx context.Context, request kmsg.Request) kmsg.Response {
	limited, cancel := context.WithTimeout(ctx, idleMemberTimeout)
	defer cancel()
	brokers := KafkaBrokers(m.cfg)
	response, err := callKafka(limited, m.cfg, brokers[m.failures%len(brokers)], request)
	if err != nil {
		m.failOver(ctx)
		return nil
	}
	return response
}

// callKafka sends one request on a connection of its own.
func callKafka(ctx context.Context, cfg client.Config, address string, request kmsg.Request) (kmsg.Response, error) {
	socket, err := cfg.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	closeSocket := func() { _ = socket.Close() }
	defer closeSocket()
	stop := context.AfterFunc(ctx, closeSocket)
	defer stop()
	conn := kafkatest.Conn{Conn: socket}
	if cfg.TLS != nil {
		settings := cfg.TLS.Clone()
		settings.ServerName, _, _ = net.SplitHostPort(address)
		conn.Conn = tls.Client(socket, settings)
	}
	if cfg.Token != "" {
		if _, err := conn.Login("PLAIN", cfg.Token); err != nil {
			return nil, err
		}
	}
	return conn.Call(request)
}
