package apptest

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

// saveFaults gives the test a directory of its own with one fault file.
func saveFaults(t *testing.T, faults string) {
	t.Chdir(t.TempDir())
	t.Setenv("TAPEDECK_SEEDS", "")
	_ = os.Mkdir("testdata", 0o700)
	text := fmt.Sprintf("test %s\nseed 99\n%s", t.Name(), faults)
	if err := os.WriteFile("testdata/saved.faults", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// forward copies each message from the topic in to the topic out.
func forward(ctx context.Context, cl *client.Client) error {
	p, err := cl.NewProducer(ctx, "out")
	if err != nil {
		return err
	}
	defer func() { _ = p.Close(ctx) }()
	s, err := cl.Subscribe(ctx, "in/s")
	if err != nil {
		return err
	}
	return s.Run(ctx, func(ctx context.Context, m *client.Message) error {
		time.Sleep(20 * time.Millisecond)
		_, err := p.Publish(ctx, &client.Message{Payload: m.Payload})
		return err
	})
}

// Each crash point, injected from a file, must leave its own stories of the input and the output.
func TestCrashPoints(t *testing.T) {
	for kind, want := range map[Fault][2]string{
		CrashAfterDelivery: {"published delivered crash redelivered acked", "published"},
		CrashBeforePublish: {"published delivered crash redelivered acked", "publish crash published"},
		CrashAfterPublish:  {"published delivered crash redelivered acked", "published crash published"},
		CrashBeforeAck:     {"published delivered ack crash redelivered acked", "published crash published"},
		CrashAfterAck:      {"published delivered acked crash", "published"},
	} {
		t.Run(string(kind), func(t *testing.T) {
			saveFaults(t, fmt.Sprintf("fault %q at=0s for=4s%s", kind, map[Fault]string{CrashAfterDelivery: " after=5ms"}[kind]))
			var replayed *Cluster
			Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) {
				if c.Seed() != 99 {
					return
				}
				replayed = c
				c.CreateTopic("in", 1, "s")
				c.CreateTopic("out", 1)
				c.Go(forward)
				c.StartFaults()
				c.Publish("in", "", "lamp")
				c.AwaitAcked("in/s")
				c.Explain("in", "", "lamp")
				c.Explain("out", "", "lamp")
			})
			for i, m := range replayed.explained {
				var verbs []string
				story := replayed.tell(m)
				for _, match := range regexp.MustCompile(`\ds (\w+)`).FindAllStringSubmatch(story, -1) {
					verbs = append(verbs, match[1])
				}
				if strings.Join(verbs, " ") != want[i] {
					t.Errorf("want %q, got the %s", want[i], story)
				}
			}
		})
	}
}

func TestFaultFileMustFitTheTest(t *testing.T) {
	testrun.RunFailing(t, func() {
		for _, fault := range []string{`"flood" for=1s`, `"node crash" for=1s target=n7`, `"node crash" for=1s`,
			`"power loss" for=1s after=1s`, `"power loss" for=1s call=2`, `"power loss"`,
			`"power loss" for=1s skip=1`, `"crash after ack" for=1s point="a b"`, `"crash at point" for=1s target=nobody`} {
			t.Run("", func(t *testing.T) {
				saveFaults(t, "fault "+fault)
				Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) {
					c.StartFaults(LostAcks)
					time.Sleep(time.Second)
				})
			})
		}
	}, `unknown fault "flood"`, `target=n7: the possible targets are ["n1"]`, `for=1s: the possible targets`,
		"has no field after", "called StartFaults 1 times", "saved.faults:3: the fault has no duration", "--replay '/",
		"has no field skip", "has no field point", "target=nobody: the possible targets")
}
