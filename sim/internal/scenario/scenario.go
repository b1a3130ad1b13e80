package scenario

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/workload"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Scenario is the outcome of replaying a file.
type Scenario struct {
	// Rewritten is the file with the output that was seen.
	Rewritten string
	// Differences, one per block whose output differed; empty: as expected.
	Differences []string
	// Exit is the class of what the last check found.
	Exit int
	Hash uint64
	// Why and Report are what the verdict of a swarm, or the last check, came to.
	Why    string
	Report checker.Report
	// Broken is the invariant, if one broke.
	Broken *world.Violation
	// History is what Report's calls are numbers in.
	History *checker.History
	// FaultPoints counts operations by kind: the last cluster's until its first check, or those of a
	// swarm's safety phase.
	FaultPoints map[string]uint64
}

// scenario is a replay under way.
type scenario struct {
	termsSeen int // by the last elections command

	*workload.Runner
	out       []string
	exit      int
	calls     map[string]*workload.Client // by name
	producers map[string]*namedProducer
	publishes int
	marks     map[string]model.Wall
	groups    map[string]model.GroupID // by name
	see       world.View
	journal   config.JournalOptions
	version   compat.Version  // of a cluster command without version=
	plan      *config.Options // of a swarm; nil: there is a cluster
	hash      uint64          // of the plan's run
	nemesis   *faults.Nemesis // of the cluster
	cold      world.ColdCopy
	copyNext  func() bool // of the copy of the store; nil: there is none
	sources   []uint64    // the clusters that were destroyed
	// What the plan's verdict or the last check came to, for Scenario.
	why     string
	report  checker.Report
	broken  *world.Violation
	history *checker.History
	counts  map[string]uint64
}

// WatchScenario replays a file with observers, on the given journal engine.
func WatchScenario(text string, see world.View, journal config.JournalOptions) (res Scenario, err error) {
	blocks, tail, err := parseScenario(text)
	if err != nil {
		return res, err
	}
	if len(blocks) == 0 || blocks[0].commands[0].name != "cluster" && blocks[0].commands[0].name != "swarm" {
		return res, fmt.Errorf("line 1: the first command must be cluster or swarm, with a seed")
	}
	s := newScenario(see, journal)
	s.version = defaultRelease(blocks)
	defer func() {
		if s.Runner != nil {
			s.World.CloseEngines()
		}
	}()
	var b strings.Builder
	for i := range blocks {
		bl := &blocks[i]
		s.out = nil
		for j := range bl.commands {
			if err := s.execute(&bl.commands[j]); err != nil {
				return res, err
			}
		}
		if !slices.Equal(s.out, bl.expected) {
			res.Differences = append(res.Differences, fmt.Sprintf("line %d: expected\n\t%s\ngot\n\t%s", bl.line,
				strings.Join(bl.expected, "\n\t"), strings.Join(s.out, "\n\t")))
		}
		writeBlock(&b, bl, s.out)
	}
	for _, l := range tail {
		b.WriteString(l + "\n")
	}
	res.Rewritten, res.Exit, res.Hash = b.String(), s.exit, s.hash
	res.Why, res.Report, res.History = s.why, s.report, s.history
	res.Broken, res.FaultPoints = s.broken, s.counts
	if s.Runner != nil {
		s.endPoints()
		res.Hash, res.History, res.FaultPoints = s.World.Trace.Hash(), &s.Recorder.History, s.counts
		if see.Film != nil {
			see.Film.Finish(s.World)
		}
	}
	return res, nil
}

// endPoints cancels the faults at operations. A strike at the cluster's start cannot reach later ones.
func (s *scenario) endPoints() {
	if s.nemesis.Points.Cancel(); s.counts == nil {
		s.counts = s.nemesis.Points.Counts()
	}
}

func writeBlock(b *strings.Builder, bl *block, out []string) {
	for _, l := range bl.lead {
		b.WriteString(l + "\n")
	}
	for _, c := range bl.commands {
		b.WriteString(c.text + "\n")
	}
	b.WriteString(dashes + "\n")
	for _, l := range out {
		b.WriteString(l + "\n")
	}
}

// execute runs one command.
func (s *scenario) execute(c *command) (err error) {
	h, known := lookup(c.name)
	if near := model.Closest(c.name, Commands()); !known && near != "" {
		return fmt.Errorf("line %d, column %d: %q is not a command; did you mean %s?", c.line, c.column, c.name, near)
	}
	if !known {
		return fmt.Errorf("line %d, column %d: %q is not a command; the commands are %s", c.line, c.column, c.name,
			strings.Join(Commands(), ", "))
	}
	switch {
	case h.scope == opening:
	case s.plan != nil && h.scope == inCluster:
		return c.errorf("cannot be used in a swarm scenario")
	case s.plan == nil && s.Runner == nil:
		return c.errorf("needs a cluster first")
	case s.plan == nil && h.scope == inSwarm:
		return c.errorf("can be used only in a swarm scenario")
	}
	defer func() {
		if p := recover(); p != nil {
			e, ok := p.(commandError)
			if !ok {
				panic(p)
			}
			err = e.err
		}
	}()
	h.run(s, c)
	if err := c.leftOver(); err != nil {
		return err
	}
	if s.Runner != nil && s.World.Broken != nil {
		s.print("VIOLATED %s", s.World.Broken.Invariant)
		s.why, s.broken = s.World.Broken.String(), s.World.Broken
		s.exit = workload.ExitOf(s.broken)
	}
	return nil
}

func (s *scenario) print(format string, args ...any) {
	s.out = append(s.out, fmt.Sprintf(format, args...))
}

// client is the named client, made at its first use. Clients talk to the node
// they are told to, or else to the first that is up.
func (s *scenario) client(c *command, otherwise string) *workload.Client {
	name := c.str("client", otherwise)
	cl := s.calls[name]
	if cl == nil {
		cl = s.NewClient(name)
		s.calls[name] = cl
	}
	if at := c.str("at", ""); at != "" {
		cl.Node = s.node(c, at).Index
		return cl
	}
	cl.Node = 0
	for i, n := range s.World.Nodes {
		if n.Up && !n.Paused && !s.alone(n) {
			cl.Node = i
			break
		}
	}
	return cl
}

// alone says that a node is cut off from every other.
func (s *scenario) alone(n *world.Node) bool {
	for _, p := range s.World.IDs {
		if p != n.ID && !s.World.Net.IsCut(n.ID, p) && !s.World.Net.IsCut(p, n.ID) {
			return false
		}
	}
	return len(s.World.IDs) > 1
}

func (s *scenario) node(c *command, id string) *world.Node {
	n := s.World.Node(model.NodeID(id))
	if n == nil {
		c.fail("there is no node %q", id)
	}
	return n
}

// ask makes a call and runs until it is answered or given up.
func (s *scenario) askNow(cl *workload.Client, q call.Client, timeout time.Duration) (call.ClientResult, *model.Error) {
	var result call.ClientResult
	var failure *model.Error
	answered := false
	cl.Ask(q, timeout, func(r call.ClientResult, err *model.Error) { result, failure, answered = r, err, true })
	s.World.Run(timeout+time.Second, func() bool { return answered })
	if !answered { // an invariant broke meanwhile
		failure = model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0, "the run has ended")
	}
	return result, failure
}

// demand makes a call that has to succeed, again and again.
func (s *scenario) demand(c *command, q call.Client) {
	cl := s.client(c, "setup")
	if stuck := s.All(cl, 30*time.Second, "the request", q); stuck != "" {
		c.fail("%s", stuck)
	}
}

// codeNames are for errors without a reason.
var codeNames = map[model.Code]string{
	model.Canceled: "CANCELED", model.InvalidArgument: "INVALID_ARGUMENT", model.DeadlineExceeded: "DEADLINE_EXCEEDED",
	model.NotFound: "NOT_FOUND", model.AlreadyExists: "ALREADY_EXISTS", model.ResourceExhausted: "RESOURCE_EXHAUSTED",
	model.FailedPrecondition: "FAILED_PRECONDITION", model.Aborted: "ABORTED", model.OutOfRange: "OUT_OF_RANGE",
	model.Unimplemented: "UNIMPLEMENTED", model.Internal: "INTERNAL", model.Unavailable: "UNAVAILABLE",
	model.DataLoss: "DATA_LOSS", model.Unknown: "UNKNOWN", model.PermissionDenied: "PERMISSION_DENIED",
	model.Unauthenticated: "UNAUTHENTICATED",
}

// failure prints an error as people see it: its reason, else its code.
func failure(err *model.Error) string {
	switch {
	case err.Reason == model.ReasonUnknownOutcome:
		return "pending"
	case err.Reason != "":
		return string(err.Reason)
	}
	message := err.Message
	if problem, ok := strings.CutPrefix(message, err.Field+" "); ok && err.Code == model.InvalidArgument {
		message = err.Field + ": " + problem // the form that existing scenario files expect
	}
	return codeNames[err.Code] + ": " + message
}
