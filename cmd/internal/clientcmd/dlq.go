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
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/errtext"
)

// Attributes by which a dead letter says where it came from.
const (
	letterPrefix       = "tapedeck.dead-letter."
	letterTopic        = letterPrefix + "topic"
	letterSubscription = letterPrefix + "subscription"
	letterPartition    = letterPrefix + "partition"
	letterOffset       = letterPrefix + "offset"
	letterAttempts     = letterPrefix + "attempts"
	letterReason       = letterPrefix + "reason"
	letterError        = letterPrefix + "error"
)

// listedErrorBytes bounds an error text in a table; dlq show prints all of it.
const listedErrorBytes = 80

type dlqCommands struct {
	List    dlqListCmd    `cmd:"" help:"List dead letters with their origin, reason and redrive state."`
	Show    dlqShowCmd    `cmd:"" help:"Show one dead letter."`
	Redrive dlqRedriveCmd `cmd:"" help:"${redrive_help}"`
	Dismiss dlqDismissCmd `cmd:"" help:"Mark dead letters as dealt with, without republishing them."`
}

type dlqListCmd struct {
	Flags
	Topic string `arg:"" help:"Dead-letter topic."`
	Max   int    `help:"Maximum number of messages to list; waiting ones take priority." default:"1000" least:"1"`
}

// run lists dead letters, partition by partition.
func (c *dlqListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: c.Topic})
	if err != nil {
		return err
	}
	if err := checkNotSource(ctx, cl, c.Topic); err != nil {
		return err
	}
	state, err := c.redriveStates(ctx, cl)
	if err != nil {
		return err
	}
	// Without the totals, the letters are listed in their order.
	totals, _ := cl.GetRedriveState(ctx, &tapedeckv1.GetRedriveStateRequest{Topic: c.Topic})
	// Finished letters are the older ones, and must leave room for those that wait.
	roomForFinished := c.Max - int(min(uint64(c.Max), totals.GetWaiting()))
	var rows [][]any
	var letters []*client.Message // whose state is not known yet
	show := func() error {
		states, err := c.states(ctx, cl, letters)
		for i := 0; i < len(letters) && len(rows) < c.Max && err == nil; i++ {
			m := letters[i]
			isFinished := states[i] != tapedeckv1.LetterState_LETTER_STATE_WAITING
			if isFinished {
				roomForFinished--
			}
			if isFinished && roomForFinished < 0 {
				continue
			}
			rows = append(rows, []any{m.Partition, m.Offset, origin(m), m.Attributes[letterSubscription],
				m.Attributes[letterAttempts], state(m, states[i]), readable(m.Key), m.Attributes[letterReason],
				errtext.Shorten(m.Attributes[letterError], listedErrorBytes)})
			if p.json {
				err = p.value(letterLine{cli.LineOf(m), state(m, states[i])}, "")
			}
		}
		letters = nil
		return err
	}
	errFull := errors.New("the list is full")
	read, isCut := 0, false
	for _, part := range t.GetPartitions() {
		err := eachLetter(ctx, cl, c.Topic, part.GetPartition(), part.GetLogStart(), math.MaxInt,
			func(m *client.Message) error {
				if len(rows) == c.Max {
					return errFull
				}
				read++
				if letters = append(letters, m); len(letters) == 250 {
					return show()
				}
				return nil
			})
		if isCut = errors.Is(err, errFull); isCut {
			break
		}
		if err != nil {
			return err
		}
	}
	if err := show(); err != nil {
		return err
	}
	defer c.explain(p.std, t, totals, isCut || read > len(rows))
	defer warnOfLostLetters(ctx, cl, p.std, c.Topic) // below the table
	if p.json {
		return nil
	}
	return p.table("PARTITION OFFSET FROM SUBSCRIPTION ATTEMPTS REDRIVE KEY REASON ERROR", rows)
}

// explain says what the list leaves out, and which of its waiting letters the counts leave out.
func (c *dlqListCmd) explain(std *cli.Stdio, t *tapedeckv1.GetTopicResponse, totals *tapedeckv1.GetRedriveStateResponse,
	isCut bool) {
	if isCut && totals.GetWaiting() > uint64(c.Max) {
		std.Notef("the list has only %d of %d waiting letters; raise --max to see more", c.Max, totals.GetWaiting())
	} else if isCut {
		std.Notef("the list is limited to %s; raise --max to see more", cli.Count(c.Max, "letter"))
	}
	backlog := totals.GetBacklog()
	switch {
	case backlog == nil:
	case len(t.GetDeadLetterSources()) == 0:
		warnOfUncountedLetters(std, c.Topic, totals.GetWaiting())
	case backlog.GetConsumer() != "" && totals.GetWaiting() > backlog.GetWaiting():
		std.Notef("the counts and alerts leave %s to %s, which reports those that it has not acknowledged",
			cli.Count(totals.GetWaiting()-backlog.GetWaiting(), "waiting letter"), backlog.GetConsumer())
	}
}

// letterLine is a dead letter in JSON.
type letterLine struct {
	cli.MessageLine
	Redrive string `json:"redrive"`
}

// redriveStates names a letter's state. A waiting letter that a redrive would skip is "no topic" if its origin does not
// exist, and "no source" if that topic sends no dead letters here.
func (c *dlqListCmd) redriveStates(ctx context.Context, cl *client.Client,
) (func(*client.Message, tapedeckv1.LetterState) string, error) {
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
	return func(m *client.Message, state tapedeckv1.LetterState) string {
		switch {
		case state == tapedeckv1.LetterState_LETTER_STATE_REDRIVEN:
			return "redriven"
		case state == tapedeckv1.LetterState_LETTER_STATE_DISMISSED:
			return "dismissed"
		case state != tapedeckv1.LetterState_LETTER_STATE_WAITING:
			return "handled"
		case !there[m.Attributes[letterTopic]] && !hidden(m.Attributes[letterTopic]):
			return "no topic"
		case !isSource(m.Attributes[letterTopic]):
			return "no source"
		}
		return "waiting"
	}, nil
}

// states returns the state of each letter.
func (c *dlqListCmd) states(ctx context.Context, cl *client.Client, letters []*client.Message,
) ([]tapedeckv1.LetterState, error) {
	req := &tapedeckv1.GetRedriveStateRequest{Topic: c.Topic}
	for _, m := range letters {
		req.Positions = append(req.Positions, &tapedeckv1.LetterPosition{Partition: m.Partition, Offset: m.Offset})
	}
	state, err := cl.GetRedriveState(ctx, req)
	states := state.GetStates()
	if len(states) > 0 {
		return states, err
	}
	for _, passed := range state.GetPassed() { // a node of release 0.7.0 has answered
		if passed {
			states = append(states, tapedeckv1.LetterState_LETTER_STATE_HANDLED)
		} else {
			states = append(states, tapedeckv1.LetterState_LETTER_STATE_WAITING)
		}
	}
	return states, err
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
			MaxMessages: uint32(min(left, 1000)), PrivateCopies: true}) // they count as letters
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
	Topic string   `arg:"" help:"Dead-letter topic, or a position in it such as dead/0@17."`
	At    []string `arg:"" optional:"" name:"partition/offset" help:"Position, such as 0/17, or its origin in dlq list."`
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

// letterPositions resolves arguments that name dead letters. Each can hold several, separated by commas.
func letterPositions(ctx context.Context, cl *client.Client, topic string, args []string,
) (positions []*tapedeckv1.LetterPosition, _ error) {
	for _, arg := range args {
		for at := range strings.SplitSeq(arg, ",") {
			m, err := letterAt(ctx, cl, topic, at)
			if err != nil {
				return nil, err
			}
			positions = append(positions, &tapedeckv1.LetterPosition{Partition: m.Partition, Offset: m.Offset})
		}
	}
	return positions, nil
}

// run shows a dead letter.
func (c *dlqShowCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	text := strings.Join(c.At, "/")
	if len(c.At) == 0 {
		at, err := parsePosition(c.Topic)
		if err != nil || at.topic == "" {
			return errors.New("name a topic and a position, such as dead 0/17 or dead/0@17")
		}
		c.Topic, text = at.topic, c.Topic
	}
	m, err := letterAt(ctx, cl, c.Topic, text)
	if err != nil {
		return err
	}
	if len(c.At) == 0 && m.Attributes[letterTopic] == "" {
		return fmt.Errorf("%s is not a dead letter; if it is the origin of one, put the dead-letter topic before it", text)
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
	facts := []any{"from", from, "subscription", m.Attributes[letterSubscription],
		"attempts", m.Attributes[letterAttempts], "reason", m.Attributes[letterReason], "error", m.Attributes[letterError],
		"moved", m.AppendTime.Format(time.RFC3339), "key", readable(m.Key), "payload", readable(m.Payload)}
	if m.ID != "" {
		facts = append(facts, "id", m.ID)
	}
	p.facts(append(facts, attributeFacts(m)...)...)
	return nil
}

// attributeFacts lists a dead letter's own attributes, or its headers if it has ones that only Kafka can express.
func attributeFacts(m *client.Message) (facts []any) {
	stored := batch.Message{Key: m.Key, Payload: m.Payload}
	for _, name := range slices.Sorted(maps.Keys(m.Attributes)) {
		if !strings.HasPrefix(name, letterPrefix) {
			stored.Attributes = append(stored.Attributes, batch.Attribute{Name: name, Value: m.Attributes[name]})
			facts = append(facts, "attribute "+cellText(name), m.Attributes[name])
		}
	}
	if _, isRecord := m.Attributes[kafka.ExtrasAttribute]; !isRecord {
		return facts
	}
	facts = nil
	if m.Tombstone {
		facts = append(facts, "tombstone", "yes")
	}
	for name, value := range kafka.Headers(&stored) {
		shown := cmp.Or(readable(value), `""`)
		if value == nil {
			shown = "(null)"
		}
		facts = append(facts, "header "+cellText(readable([]byte(name))), shown)
	}
	return facts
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
	hidden := hiddenTopics(ctx, cl)
	return func(source string) bool { return slices.Contains(sources, source) || hidden(source) }, nil
}
