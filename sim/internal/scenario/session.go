package scenario

import (
	"fmt"
	"strings"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/workload"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

func newScenario(see world.View, journal config.JournalOptions) *scenario {
	return &scenario{calls: map[string]*workload.Client{}, producers: map[string]*namedProducer{},
		marks: map[string]model.Wall{}, groups: map[string]model.GroupID{}, see: see, journal: journal,
		version: compat.Latest()}
}

// Session executes a scenario one command at a time.
type Session struct {
	scenario *scenario
	text     strings.Builder
	commands int
}

// NewSession returns a session whose first command must be cluster or swarm.
func NewSession() *Session {
	return &Session{scenario: newScenario(world.View{}, config.JournalOptions{})}
}

// Do executes a command and returns its output. An error means that the command is invalid.
func (s *Session) Do(line string) ([]string, error) {
	if strings.TrimSpace(line) == "" || strings.ContainsAny(line, "\r\n") {
		return nil, fmt.Errorf("%q is not exactly one command", line)
	}
	s.commands++
	c, err := parseCommand(line, s.commands)
	if err != nil {
		return nil, err
	}
	s.scenario.out = nil
	if err := s.scenario.execute(&c); err != nil {
		return nil, err
	}
	writeBlock(&s.text, &block{commands: []command{c}}, s.scenario.out)
	s.text.WriteString("\n")
	return s.scenario.out, nil
}

// Verdict returns what the checks and invariants have found so far.
func (s *Session) Verdict() (exit int, why string) { return s.scenario.exit, s.scenario.why }

// Text returns the commands so far and their output as a scenario file.
func (s *Session) Text() string { return s.text.String() }

// CommandLines returns the commands of a scenario file without its comments and output.
func CommandLines(text string) (lines []string, err error) {
	blocks, _, err := parseScenario(text)
	for _, b := range blocks {
		for _, c := range b.commands {
			lines = append(lines, c.text)
		}
	}
	return lines, err
}
