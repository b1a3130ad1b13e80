package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/cmd/internal/progress"
	"github.com/tapedeck/tapedeck/internal/errtext"
)

// Attributes by which a dead letter says where it came from.
const (
	letterPrefix      = "tapedeck.dead-letter."
	letterTopic       = letterPrefix + "topic"
	letterPartition   = letterPrefix + "partition"
	letterOffset      = letterPrefix + "offset"
	letterAttempts    = letterPrefix + "attempts"
	letterReason      = letterPrefix + "reason"
	letterError       = letterPrefix + "error"
	letterDecodeError = letterPrefix + "decode-error"
)

// redriver is the subscription of a dead-letter topic that remembers how far redrive
// has got. Its cursor passes letters that cannot be sent back, too, and anybody may
// seek it: what is below it was passed, no more is known.
const redriver = "redrive"

// listedErrorBytes bounds an error text in a table; dlq show prints all of it.
const listedErrorBytes = 80

type dlqCommands struct {
	List    dlqListCmd    `cmd:"" help:"List dead letters with their origin, reason and redrive state."`
	Show    dlqShowCmd    `cmd:"" help:"Show one dead letter."`
	Redrive dlqRedriveCmd `cmd:"" help:"${redrive_help}"`
}

type dlqListCmd struct {
	Flags
	Topic string `arg:"" help:"Dead-letter topic."`
	Max   int    `help:"Maximum number of messages to list." default:"1000" least:"1"`
}

// run lists dead letters, partition by partition.
func (c *dlqListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: c.Topic})
	if err != nil {
		return err
	}
	state, err := c.redriveStates(ctx, cl)
	if err != nil {
		return err
	}
	var rows [][]any
	for _, part := range t.GetPartitions() {
		left := c.Max - len(rows)
		err := eachLetter(ctx, cl, c.Topic, part.GetPartition(), part.GetLogStart(), left, func(m *client.Message) error {
			rows = append(rows, []any{m.Partition, m.Offset, origin(m), m.Attributes[letterAttempts], state(m),
				readable(m.Key), m.Attributes[letterReason], errtext.Shorten(m.Attributes[letterError], listedErrorBytes)})
			if p.json {
				return p.value(letterLine{cli.LineOf(m), state(m)}, "")
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if p.json {
		return nil
	}
	return p.table("PARTITION OFFSET FROM ATTEMPTS REDRIVE KEY REASON ERROR", rows)
}

// letterLine is a dead letter in JSON.
type letterLine struct {
	cli.MessageLine
	Redrive string `json:"redrive"`
}

// redriveStates says what redrive makes of a letter: "waiting" for it, "passed" by it,
// "no topic": where it came from is not there now, or "no source": that topic sends no
// dead letters here.
func (c *dlqListCmd) redriveStates(ctx context.Context, cl *client.Client) (func(*client.Message) string, error) {
	passed, err := c.passed(ctx, cl)
	if err != nil {
		return nil, err
	}
	topics, err := cl.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	isSource, err := deadLetterSources(ctx, cl, c.Topic)
	if err != nil {
		return nil, err
	}
	there, hidden := map[string]bool{}, hiddenTopics(ctx, cl)
	for _, t := range topics {
		there[t.GetName()] = true
	}
	return func(m *client.Message) string {
		switch {
		case !there[m.Attributes[letterTopic]] && !hidden(m.Attributes[letterTopic]):
			return "no topic"
		case !isSource(m.Attributes[letterTopic]):
			return "no source"
		case m.Offset < passed[m.Partition]:
			return "passed"
		}
		return "waiting"
	}, nil
}

// passed says up to which offset redrive has passed each partition's letters.
func (c *dlqListCmd) passed(ctx context.Context, cl *client.Client) (map[uint32]uint64, error) {
	ref := c.Topic + "/" + redriver
	s, err := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: ref})
	var e *client.Error
	if errors.As(err, &e) && e.Code == connect.CodeNotFound {
		return nil, nil // nobody has sent any back
	} else if err != nil {
		return nil, fmt.Errorf("get redrive progress: %w", err)
	}
	passed := map[uint32]uint64{}
	for _, x := range s.GetPartitions() {
		if x.GetError() != nil {
			return nil, fmt.Errorf("get progress of %s in partition %d: %s; try again", ref, x.GetPartition(),
				x.GetError().GetMessage())
		}
		passed[x.GetPartition()] = x.GetCursor()
	}
	return passed, nil
}

// origin is topic/partition@offset.
func origin(m *client.Message) string {
	if m.Attributes[letterTopic] == "" {
		return "unknown"
	}
	return fmt.Sprintf("%s/%s@%s", m.Attributes[letterTopic], m.Attributes[letterPartition], m.Attributes[letterOffset])
}

// eachLetter reads a partition from an offset to its end, or as many as wanted.
func eachLetter(ctx context.Context, cl *client.Client, topic string, partition uint32, next uint64, left int,
	do func(*client.Message) error) error {
	for left > 0 {
		r, err := cl.Fetch(ctx, client.FetchRequest{Topic: topic, Partition: partition, Offset: next,
			MaxMessages: uint32(min(left, 1000))})
		if err != nil {
			return err
		}
		for _, m := range r.Messages[:min(left, len(r.Messages))] {
			if err := do(m); err != nil {
				return err
			}
		}
		left -= len(r.Messages)
		if next = r.Next; len(r.Messages) == 0 || next >= r.HighWatermark {
			return nil
		}
	}
	return nil
}

type dlqShowCmd struct {
	Flags
	Topic string   `arg:"" help:"Dead-letter topic."`
	At    []string `arg:"" name:"partition/offset" help:"Message position, such as 0/17, or its origin in dlq list."`
}

// letterFrom searches a dead-letter topic for the only letter with the given origin.
func letterFrom(ctx context.Context, cl *client.Client, topic string, from position) (*client.Message, error) {
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
	if err != nil {
		return nil, err
	}
	const most = 10 // positions to name
	wanted := fmt.Sprintf("%s/%d@%d", from.topic, from.partition, from.offset)
	var letter *client.Message
	var places []string
	for _, p := range t.GetPartitions() {
		err := eachLetter(ctx, cl, topic, p.GetPartition(), p.GetLogStart(), math.MaxInt, func(m *client.Message) error {
			if origin(m) == wanted && len(places) < most {
				letter, places = m, append(places, fmt.Sprintf("%d/%d", m.Partition, m.Offset))
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	switch len(places) {
	case 0:
		return nil, fmt.Errorf("%s has no dead letter from %s", topic, wanted)
	case 1:
		return letter, nil
	}
	return nil, fmt.Errorf("%s has several dead letters from %s; name one of %s", topic, wanted, strings.Join(places, " "))
}

// letterAt reads one message of a dead-letter topic. A position in another topic is its origin.
func letterAt(ctx context.Context, cl *client.Client, topic, text string) (letter *client.Message, err error) {
	at, err := parsePosition(text)
	if err != nil {
		return nil, err
	}
	if at.checkTopic(topic) != nil {
		return letterFrom(ctx, cl, topic, at)
	}
	partition, offset := at.partition, at.offset
	err = eachLetter(ctx, cl, topic, partition, offset, 1, func(m *client.Message) error {
		if m.Offset == offset {
			letter = m
		}
		return nil
	})
	if err == nil && letter == nil {
		err = fmt.Errorf("partition %d of %s has no message at offset %d", partition, topic, offset)
	}
	return letter, err
}

// run shows a dead letter.
func (c *dlqShowCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	m, err := letterAt(ctx, cl, c.Topic, strings.Join(c.At, "/"))
	if err != nil {
		return err
	}
	if p.json {
		return p.message(m)
	}
	isSource, err := deadLetterSources(ctx, cl, c.Topic)
	if err != nil {
		return err
	}
	from := origin(m)
	if topic := m.Attributes[letterTopic]; topic != "" && !isSource(topic) {
		from += " (unconfirmed: that topic " + errNoSource.Error() + ")"
	}
	facts := []any{"from", from, "attempts", m.Attributes[letterAttempts], "reason", m.Attributes[letterReason],
		"error", m.Attributes[letterError],
		"moved", m.AppendTime.Format(time.RFC3339), "key", readable(m.Key), "payload", readable(m.Payload)}
	for _, name := range slices.Sorted(maps.Keys(m.Attributes)) {
		if !strings.HasPrefix(name, letterPrefix) {
			facts = append(facts, "attribute "+cellText(name), m.Attributes[name])
		}
	}
	p.facts(facts...)
	return nil
}

type dlqRedriveCmd struct {
	Flags
	Topic string        `arg:"" help:"Dead-letter topic."`
	At    []string      `arg:"" optional:"" name:"partition/offset" help:"${dlq_redrive_at_help}"`
	To    string        `help:"Republish to this topic, whichever one a message names as its origin." placeholder:"TOPIC"`
	Max   int           `help:"Stop after this many messages (0: all current messages)."`
	Wait  time.Duration `help:"Stop when no message arrives for this long." default:"5s" least:"1ms"`
}

// run sends dead letters back, each at least once: how far it got is remembered by a
// subscription of the dead-letter topic, so that the next run goes on there. Letters
// that cannot be sent back hold up nobody: they are passed over and named at the end.
func (c *dlqRedriveCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	r := &redrive{cl: cl, topic: c.Topic, to: c.To, producers: map[string]*client.Producer{},
		kept: map[string][]string{}}
	var err error
	if r.isSource, err = deadLetterSources(ctx, cl, c.Topic); err != nil {
		return err
	}
	if c.To != "" { // a mistyped name must not make the redrive pass every letter
		if r.producers[c.To], err = cl.NewProducer(ctx, c.To); err != nil {
			return err
		}
	}
	if len(c.At) > 0 {
		err = r.these(ctx, strings.Split(strings.Join(c.At, ","), ","))
	} else {
		err = c.all(ctx, p.std, r)
	}
	if err != nil {
		err = fmt.Errorf("%s republished, then: %w", cli.Count(r.sent, "message"), err)
	}
	if err = errors.Join(err, r.notSent()); err != nil {
		return err
	}
	return p.value(map[string]int{"redriven": r.sent}, "sent %s back", cli.Count(r.sent, "message"))
}

// all sends what the subscription has not passed yet.
func (c *dlqRedriveCmd) all(ctx context.Context, std *cli.Stdio, r *redrive) error {
	read := subCmd{Flags: c.Flags, Ref: c.Topic + "/" + redriver, Max: c.Max, Wait: c.Wait}
	req, err := createRequest(std, read.Ref, "earliest")
	if err != nil {
		return err
	}
	var e *client.Error
	_, err = r.cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: read.Ref})
	first := errors.As(err, &e) && e.Code == connect.CodeNotFound
	if _, err = r.cl.CreateSubscription(ctx, req); err != nil &&
		(!errors.As(err, &e) || e.Code != connect.CodeAlreadyExists) {
		return err
	}
	var seen atomic.Uint64
	defer progress.Show(std.Err, func() string { return cli.Count(seen.Load(), "dead letter") + " read" })()
	err = read.each(ctx, r.cl, std, func(m *client.Message) error {
		seen.Add(1)
		return r.take(ctx, m)
	})
	if first && r.sent == 0 {
		err = errors.Join(err, r.forget(context.WithoutCancel(ctx), read.Ref))
	}
	return err
}

// forget deletes a subscription that has no place to remember, unless somebody else
// has begun to redrive with it.
func (r *redrive) forget(ctx context.Context, ref string) error {
	s, err := r.cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: ref})
	if err == nil && len(s.GetMembers()) == 0 {
		err = r.cl.DeleteSubscription(ctx, ref)
	}
	if err != nil {
		return fmt.Errorf("delete unused subscription %s: %w", ref, err)
	}
	return nil
}

// redrive sends letters of a dead-letter topic back.
type redrive struct {
	cl        *client.Client
	topic     string
	to        string // the target that the operator named, if any
	isSource  func(topic string) bool
	producers map[string]*client.Producer // by topic
	sent      int
	kept      map[string][]string // places of letters that cannot be sent back, by cause
}

// these sends the letters at the given places.
func (r *redrive) these(ctx context.Context, places []string) error {
	for _, at := range places {
		m, err := letterAt(ctx, r.cl, r.topic, at)
		if err != nil {
			return err
		}
		if err := r.take(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// take sends a letter back or notes why it never can be; an error may pass.
func (r *redrive) take(ctx context.Context, m *client.Message) error {
	err := errNoOrigin
	if m.Attributes[letterDecodeError] != "" {
		err = errFragment
	} else if m.Attributes[letterTopic] != "" {
		err = r.sendBack(ctx, m)
	}
	var e *client.Error
	switch {
	case err == nil:
		r.sent++
		return nil
	case errors.Is(err, errNoOrigin), errors.Is(err, errFragment), errors.Is(err, errNoSource),
		errors.As(err, &e) && (e.Code == connect.CodeNotFound || e.Code == connect.CodeInvalidArgument):
		r.kept[err.Error()] = append(r.kept[err.Error()], fmt.Sprintf("%d/%d", m.Partition, m.Offset))
		return nil
	case e != nil && e.Code == connect.CodePermissionDenied:
		return fmt.Errorf("publish to %q: %w", cmp.Or(r.to, m.Attributes[letterTopic]), err)
	}
	return err
}

var errNoOrigin = errors.New("not a dead letter (no source topic attribute)")

var errFragment = errors.New("part of a batch that cannot be decoded, not a message")

// sendBack publishes a dead letter as it was.
func (r *redrive) sendBack(ctx context.Context, m *client.Message) error {
	topic := cmp.Or(r.to, m.Attributes[letterTopic])
	if r.to == "" && !r.isSource(topic) {
		return fmt.Errorf("topic %.200q %w", topic, errNoSource)
	}
	if r.producers[topic] == nil {
		p, err := r.cl.NewProducer(ctx, topic)
		if err != nil {
			return err
		}
		r.producers[topic] = p
	}
	back := &client.Message{Key: m.Key, Payload: m.Payload, Attributes: maps.Clone(m.Attributes), EventTime: m.EventTime}
	maps.DeleteFunc(back.Attributes, func(name, _ string) bool { return strings.HasPrefix(name, letterPrefix) })
	_, err := r.producers[topic].Publish(ctx, back)
	return err
}

// notSent names the letters that were passed over, and what to do about them.
func (r *redrive) notSent() error {
	if len(r.kept) == 0 {
		return nil
	}
	const most = 10 // places to name for each cause
	var text strings.Builder
	n := 0
	for _, cause := range slices.Sorted(maps.Keys(r.kept)) {
		places := r.kept[cause]
		n += len(places)
		fmt.Fprintf(&text, "\n  %s: %s", cause, strings.Join(places[:min(most, len(places))], " "))
		if more := len(places) - most; more > 0 {
			fmt.Fprintf(&text, " and %d more", more)
		}
	}
	return fmt.Errorf("%s republished, %d skipped and left in %s:%s\n"+
		"  fix the cause or choose a topic with --to, then run: tapedeck dlq redrive %s PARTITION/OFFSET ...",
		cli.Count(r.sent, "message"), n, r.topic, text.String(), r.topic)
}

var errNoSource = errors.New("has no subscription that sends dead letters here")

// deadLetterSources returns a function that reports whether a dead letter can have come from a
// topic. Its attributes do not prove that, because any publisher can set them. A topic that the
// caller cannot see passes: publishing to it is denied, which stops the redrive.
func deadLetterSources(ctx context.Context, cl *client.Client, topic string) (func(source string) bool, error) {
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
	if err != nil {
		return nil, err
	}
	sources := t.GetDeadLetterSources()
	if len(sources) == 0 { // the node may run a release without that field
		subscriptions, err := cl.ListSubscriptions(ctx, "")
		if err != nil {
			return nil, err
		}
		for _, s := range subscriptions {
			if s.GetDeadLetterTopic() == topic {
				sources = append(sources, s.GetTopic())
			}
		}
	}
	hidden := hiddenTopics(ctx, cl)
	return func(source string) bool { return slices.Contains(sources, source) || hidden(source) }, nil
}
