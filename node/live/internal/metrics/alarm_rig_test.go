package metrics_test

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/node/live"
)

// This file runs the workloads of alarm_table_test.go side by side, on one real node in virtual time.

const (
	checkEvery = 7 * time.Second // no period of a workload is a multiple
	// alarmHolds is how long an incident's alarm must last without a gap, from its deadline on.
	alarmHolds = 3 * time.Minute
)

var only = flag.String("workloads", "", "run only the workloads whose names contain this")

type settings = tapedeckv1.CreateSubscriptionRequest

// workload is a topic with traffic, and a subscription or a Kafka group that reads it.
type workload struct {
	name    string
	traffic func(second int) (messages int)
	handler func(job) result
	// handlers is the number of concurrent calls; 0: one.
	handlers int
	// isRunning says when the consumer is there; nil: always.
	isRunning func(at time.Duration) bool

	settings    func(*settings) // of a shared subscription
	isPush      bool
	commitEvery time.Duration // it makes the consumer a Kafka group
	takesAll    bool          // that consumer commits only when it has handled all that its last poll has found
	isAnonymous bool          // that consumer assigns its own partition
	// prepare runs before the traffic starts.
	prepare func(r *rig, topic string)
	// firstCheck is when somebody first asks for the diagnosis.
	firstCheck time.Duration

	// An incident begins at onset, and must be an alarm with this cause within some time.
	cause         tapedeckv1.DiagnosisCause
	onset, within time.Duration
	says          []string // in the last summary or advice
}

// job is one call of a handler.
type job struct {
	number, attempt int // from 0
	at              time.Duration
}

type result struct {
	takes      time.Duration
	fails      bool
	isRejected bool
	delay      time.Duration // of a nack without an error
}

var errJob = errors.New("zip code is missing")

// run is a workload under way.
type run struct {
	workload
	*rig
	topic string
	start time.Time

	mu       sync.Mutex
	count    int // of published messages
	attempts map[int]int
}

func runWorkloads(t *testing.T, lasts time.Duration, workloads []workload) {
	configure := func(cfg *live.Config) {
		cfg.Push = live.PushConfig{Allow: []string{"loopback"}, Dial: cfg.Dial}
		cfg.Limits.SegmentAge = time.Minute
	}
	withConfig(t, configure, func(r *rig) {
		endpoints := http.NewServeMux()
		server := &http.Server{Handler: endpoints, ReadHeaderTimeout: time.Minute}
		listener := r.process.Listen("2")
		go func() { _ = server.Serve(listener) }()
		defer func() { _ = server.Close() }()

		var running sync.WaitGroup
		for i, w := range workloads {
			if !strings.Contains(w.name, *only) {
				continue
			}
			u := &run{workload: w, rig: r, topic: fmt.Sprint("t", i), attempts: map[int]int{}}
			u.create()
			endpoints.Handle("/"+u.topic, u)
			u.start = time.Now()
			running.Go(func() { u.play(lasts) })
		}
		running.Wait()
	})
}

func (u *run) create() {
	ctx := u.t.Context()
	must(u.client.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: u.topic, Partitions: 1, Replicas: 1}))
	if u.commitEvery > 0 {
		return
	}
	req := &settings{Topic: u.topic, Name: "s", Mode: tapedeckv1.Mode_MODE_SHARED}
	if u.isPush {
		req.Push = &tapedeckv1.PushConfig{Url: new("http://127.0.0.1:2/" + u.topic)}
	}
	if u.settings != nil {
		u.settings(req)
	}
	if req.GetMaxDeliveryAttempts() > 0 {
		req.DeadLetterTopic = u.topic + ".dead"
		must(u.client.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: u.topic + ".dead", Partitions: 1, Replicas: 1}))
	}
	must(u.client.CreateSubscription(ctx, req))
	if u.prepare != nil {
		u.prepare(u.rig, u.topic)
	}
}

func (u *run) now() time.Duration { return time.Since(u.start) }

func (u *run) play(lasts time.Duration) {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(u.t.Context())
	defer cancel()
	background.Go(func() { u.produce(ctx) })
	if !u.isPush {
		background.Go(func() { u.superviseConsumer(ctx) })
	}

	isIncident := u.within > 0
	if isIncident {
		lasts = u.onset + u.within + alarmHolds
	}
	var d *tapedeckv1.Diagnosis
	var alarmAfter time.Duration
	for time.Sleep(u.firstCheck + time.Second/2); u.now() < lasts; time.Sleep(checkEvery) {
		d = u.describe()
		isFalse := d.GetAlarm() && (!isIncident || u.now() < u.onset)
		isMissed := isIncident && u.now() > u.onset+u.within && (!d.GetAlarm() || d.GetCause() != u.cause)
		if isFalse || isMissed {
			u.t.Errorf("%s, after %v: %v", u.name, u.now(), d)
			return
		}
		if d.GetAlarm() {
			alarmAfter = cmp.Or(alarmAfter, u.now()-u.onset)
		}
	}
	for _, want := range u.says {
		if !strings.Contains(d.GetSummary()+" "+d.GetAdvice(), want) {
			u.t.Errorf("%s: no %q in %v", u.name, want, d)
		}
	}
	if isIncident {
		u.t.Logf("%s: %v after %v", u.name, u.cause, alarmAfter.Truncate(time.Second))
	}
}

func (u *run) describe() *tapedeckv1.Diagnosis {
	if u.commitEvery > 0 {
		group, _ := u.client.GetGroup(u.t.Context(), u.topic) // it does not exist before its consumer starts
		return group.GetGroup().GetDiagnosis()
	}
	req := &tapedeckv1.GetSubscriptionRequest{Subscription: u.topic + "/s"}
	return must(u.client.GetSubscription(u.t.Context(), req)).GetDiagnosis()
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// produce numbers the messages. They have eight keys, and every hundredth has the attribute "rare".
func (u *run) produce(ctx context.Context) {
	for second := 0; ; second++ {
		messages := make([]batch.Message, u.traffic(second))
		if len(messages) == 0 && second%60 != 0 {
			continue
		}
		if !sleep(ctx, time.Duration(second)*time.Second-u.now()) {
			return
		}
		for i := range messages {
			number := u.publishedCount() + i
			messages[i] = batch.Message{Payload: fmt.Append(nil, number), Key: fmt.Append(nil, number%8)}
			if number%100 == 99 {
				messages[i].Attributes = []batch.Attribute{{Name: "rare", Value: "yes"}}
			}
		}
		if len(messages) > 0 {
			u.call(&call.Publish{Topic: u.topic, Messages: messages})
			u.mu.Lock()
			u.count += len(messages)
			u.mu.Unlock()
		}
	}
}

func (u *run) publishedCount() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.count
}

// handle runs the workload's handler. It fails if the context ends first.
func (u *run) handle(ctx context.Context, number int) (r result) {
	u.mu.Lock()
	if u.handler != nil {
		r = u.handler(job{number: number, attempt: u.attempts[number], at: u.now()})
	}
	u.attempts[number]++
	u.mu.Unlock()
	if !sleep(ctx, r.takes) {
		r.fails = true
	}
	return r
}

func (u *run) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var posted struct{ Payload []byte }
	must(0, json.NewDecoder(r.Body).Decode(&posted))
	if u.handle(r.Context(), must(strconv.Atoi(string(posted.Payload)))).fails {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// superviseConsumer starts and stops the consumer.
func (u *run) superviseConsumer(ctx context.Context) {
	consume := u.subscribe
	if u.commitEvery > 0 {
		consume = (&groupConsumer{run: u}).consume
	}
	if u.isRunning == nil {
		consume(ctx)
		return
	}
	for ; ctx.Err() == nil; sleep(ctx, time.Second) {
		if !u.isRunning(u.now()) {
			continue
		}
		session, stop := context.WithCancel(ctx)
		var consumer sync.WaitGroup
		consumer.Go(func() { consume(session) })
		for u.isRunning(u.now()) && ctx.Err() == nil {
			sleep(ctx, time.Second)
		}
		stop()
		consumer.Wait()
	}
}

func (u *run) subscribe(ctx context.Context) {
	subscriber := must(u.client.Subscribe(u.t.Context(), u.topic+"/s", client.WithConcurrency(max(1, u.handlers))))
	err := subscriber.Run(ctx, func(ctx context.Context, m *client.Message) error {
		switch r := u.handle(ctx, must(strconv.Atoi(string(m.Payload)))); {
		case ctx.Err() != nil:
			return ctx.Err()
		case r.fails:
			m.NackWithError(0, errJob)
		case r.isRejected:
			m.Reject(errJob)
		case r.delay > 0:
			m.Nack(r.delay)
		}
		return nil
	})
	if ctx.Err() == nil {
		u.t.Errorf("%s: the consumer has ended after %v: %v", u.name, u.now(), err)
	}
}

// groupConsumer handles one record at a time, and repeats one that fails. Its group has the name of its topic.
type groupConsumer struct {
	*run
	position int
}

func (c *groupConsumer) consume(ctx context.Context) {
	member := call.GroupMemberRef{GroupRef: call.GroupRef{Group: c.topic}, Generation: -1}
	if !c.isAnonymous {
		member = c.joinAs(member)
		defer c.call(&call.LeaveGroup{GroupMemberRef: member})
	}
	polledTo := 0
	for commitAt := c.now(); ctx.Err() == nil; {
		if c.takesAll && c.position < polledTo {
			c.handle(ctx, c.position)
			c.position++
			continue
		}
		polledTo = c.publishedCount()
		if c.now() >= commitAt {
			commitAt = c.now() + c.commitEvery
			c.call(&call.CommitOffsets{GroupMemberRef: member,
				Offsets: []call.GroupOffset{{Topic: c.topic, Offset: int64(c.position)}}})
			if !c.isAnonymous {
				c.call(&call.GroupHeartbeat{GroupMemberRef: member})
			}
		}
		if c.position < c.publishedCount() && !c.handle(ctx, c.position).fails {
			c.position++
		} else {
			sleep(ctx, time.Second)
		}
	}
}

func (c *groupConsumer) joinAs(member call.GroupMemberRef) call.GroupMemberRef {
	topics := append(binary.BigEndian.AppendUint16([]byte{0, 0, 0, 0, 0, 1}, uint16(len(c.topic))), c.topic...)
	join := &call.JoinGroup{GroupMemberRef: member, ClientID: "mail", ProtocolType: "consumer",
		SessionTimeout: 30 * time.Minute, RebalanceTimeout: 5 * time.Minute,
		Protocols: []call.NamedBytes{{Name: "range", Data: topics}}}
	join.Member = c.call(join).(*call.GroupJoined).Member
	member.Member = join.Member
	member.Generation = c.call(join).(*call.GroupJoined).Generation
	partitionZero := []byte{0, 0, 0, 1, 0, 0, 0, 0}
	c.call(&call.SyncGroup{GroupMemberRef: member,
		Assignments: []call.NamedBytes{{Name: member.Member, Data: append(topics, partitionZero...)}}})
	return member
}
