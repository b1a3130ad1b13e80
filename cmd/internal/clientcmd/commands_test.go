package clientcmd

import (
	"bufio"
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"github.com/alecthomas/kong"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestAPayloadKeepsItsCarriageReturn(t *testing.T) {
	lines := bufio.NewScanner(strings.NewReader("one\r\n\ntwo\r"))
	lines.Split(splitLines)
	var got []string
	for lines.Scan() {
		got = append(got, lines.Text())
	}
	if want := []string{"one\r", "", "two\r"}; !slices.Equal(got, want) {
		t.Errorf("%q; want %q", got, want)
	}
}

// With --follow there is no backlog to check, and only pulls that cannot succeed end the command.
func TestReadHealthAbortsOnOversizedResponses(t *testing.T) {
	ctx, abort := context.WithCancel(t.Context())
	defer abort()
	h := &readHealth{subscription: "t/s", abort: abort}
	oversized := &client.Error{Code: connect.CodeResourceExhausted, Message: "too large"}
	for range maxOversizedPulls {
		h.pullFailed(oversized)
		h.received()
	}
	for range maxOversizedPulls {
		h.pullFailed(&client.Error{Code: connect.CodeResourceExhausted, Reason: client.ReasonThrottled})
		h.pullFailed(&client.Error{Code: connect.CodeUnavailable})
	}
	if ctx.Err() != nil || h.err() != nil {
		t.Fatalf("aborted after temporary failures: %v", h.err())
	}
	for range maxOversizedPulls {
		h.pullFailed(oversized)
	}
	if ctx.Err() == nil || !errors.Is(h.err(), oversized) {
		t.Errorf("got %v, %v", ctx.Err(), h.err())
	}
}

func TestWhatARebuildWouldLose(t *testing.T) {
	group := func(changing bool, nodes ...string) *tapedeckv1.GroupInfo {
		g := &tapedeckv1.GroupInfo{Kind: partitionKind, Topic: "orders", Partition: uint32(len(nodes)), Changing: changing}
		for _, n := range nodes {
			g.Replicas = append(g.Replicas, &tapedeckv1.ReplicaInfo{Node: n})
		}
		return g
	}
	for _, c := range []struct {
		name  string
		down  string
		group *tapedeckv1.GroupInfo
		says  string // "": nothing
	}{
		{"its only copy", "", group(false, "n2"), "the only replica of orders/1"},
		{"another's only copy", "", group(false, "n1"), ""},
		{"one of three", "", group(false, "n1", "n2", "n3"), ""},
		{"one of three, another is down", "n3", group(false, "n1", "n2", "n3"), "unreachable"},
		{"one of three, another is being made", "", group(true, "n1", "n2", "n3"), "being rebuilt"},
		{"one of five, another is down", "n3", group(false, "n1", "n2", "n3", "n4", "n5"), ""},
	} {
		s := &tapedeckv1.GetClusterResponse{Self: "n1", Groups: []*tapedeckv1.GroupInfo{c.group}}
		for _, n := range []string{"n1", "n2", "n3", "n4", "n5"} {
			s.Nodes = append(s.Nodes, &tapedeckv1.NodeInfo{Id: n, Reachable: n != c.down && n != "n2"})
		}
		got := strings.Join(lossesOf(s, "n2"), "\n")
		if (got == "") != (c.says == "") || !strings.Contains(got, c.says) {
			t.Errorf("%s: says %q", c.name, got)
		}
	}
}

func TestSeekNotesATimeOfDay(t *testing.T) {
	for target, want := range map[string]bool{
		"00:30": true, "9:15": true, "23:59": true, "0:17": false, "1:5": false, "1:17,2:17": false, "3:100": false,
	} {
		var out strings.Builder
		req, err := (&subscriptionSeekCmd{Target: target}).request(&cli.Stdio{Out: &out, Err: &out}, nil)
		if err != nil || req.GetOffsets() == nil || strings.Contains(out.String(), "not a time") != want {
			t.Errorf("%s: request %v, error %v, note %q", target, req, err, out.String())
		}
	}
}

func TestPubsubNamesGetAHint(t *testing.T) {
	_, _, subscription := model.SplitRef("subscription", "projects/shop/subscriptions/billing")
	for err, want := range map[*model.Error]bool{
		subscription: true,
		model.ValidateName("topic", "projects/shop/topics/orders"): true,
		model.ValidateName("topic", "orders/billing"):              false,
	} {
		if hint := flagHint(err.Message); strings.Contains(hint, "native name") != want {
			t.Errorf("%v: got the hint %q", err, hint)
		}
	}
}

func TestHints(t *testing.T) {
	for _, c := range []struct {
		err  client.Error
		want string
	}{
		{client.Error{Code: connect.CodeNotFound, Message: `topic "subscriptions" does not exist`}, "tapedeck topic create"},
		{client.Error{Code: connect.CodeNotFound, Message: `subscription orders/mail: topic "orders" does not exist`},
			"tapedeck topic create"},
		{client.Error{Code: connect.CodeNotFound,
			Message: `subscription "orders/topic" does not exist; did you mean "orders/topics"?`},
			"tapedeck subscription create"},
		{client.Error{Code: connect.CodeNotFound, Message: `there is no subscription "orders/mail"`},
			"tapedeck subscription create"},
		{client.Error{Code: connect.CodeNotFound, Message: `node "topic" is not part of the cluster`}, "tapedeck node list"},
		{client.Error{Code: connect.CodeNotFound, Message: "the subscription (id 5) was deleted"}, ""},
		{client.Error{Reason: client.ReasonOffsetTooNew, Start: 0, End: 5},
			"there are messages at offsets 0 to 4; the log ends at offset 5"},
		{client.Error{Reason: client.ReasonOffsetTooOld, Start: 4, End: 5},
			"there is one message, at offset 4; the log ends at offset 5"},
		{client.Error{Reason: client.ReasonOffsetTooNew, Start: 5, End: 5},
			"there is no message to read; the log ends at offset 5"},
		{client.Error{Message: "Post x: http: server gave HTTP response to HTTPS client"}, "--server http://"},
		{client.Error{Reason: client.ReasonNoLeader}, "tapedeck cluster status"},
		{client.Error{Reason: client.ReasonFenced}, "another"},
		{client.Error{Code: connect.CodeDeadlineExceeded}, "--timeout"},
		{client.Error{Code: connect.CodeInternal, Message: "?"}, ""},
	} {
		if got := hintFor(&c.err); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%v: hint %q, want %q", &c.err, got, c.want)
		}
	}
	parser := kong.Must(new(Commands), append(cli.Mappers(), kong.PostBuild(cli.ExpandHelp))...)
	// Whatever a hint tells to type can be typed.
	for _, hint := range []string{
		missingHint(`topic "x"`), missingHint(`subscription "x"`), missingHint(`node "x"`),
		hintFor(&client.Error{Reason: client.ReasonNoLeader}),
	} {
		for _, command := range strings.Split(hint, "tapedeck ")[1:] {
			command, _, _ = strings.Cut(command, ";")
			if _, err := parser.Parse(strings.Fields(command)); err != nil {
				t.Errorf("%q: %v", command, err)
			}
		}
	}
}

// Flags.Run finds a command's method at run time.
func TestEveryCommandCanRun(t *testing.T) {
	var check func(reflect.Type)
	check = func(group reflect.Type) {
		for f := range group.Fields() {
			if _, isCommand := f.Tag.Lookup("cmd"); !isCommand {
				continue
			}
			target := reflect.New(f.Type).Interface()
			_, ownRun := target.(interface {
				Run(context.Context, *cli.Stdio) error
			})
			_, needsClient := target.(command)
			_, fetches := target.(*fetchCmd) // its own Run has the signature of Flags.Run
			if strings.HasSuffix(f.Type.Name(), "Commands") {
				check(f.Type)
			} else if (ownRun || fetches) == needsClient {
				t.Errorf("%s must have either Run or run", f.Type)
			}
		}
	}
	check(reflect.TypeFor[Commands]())
}
