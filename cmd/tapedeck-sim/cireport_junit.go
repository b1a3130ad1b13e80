package main

import (
	"encoding/xml"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/internal/errtext"
	"github.com/tapedeck/tapedeck/sim"
)

type junitSuites struct {
	XMLName xml.Name      `xml:"testsuites"`
	Suites  []*junitSuite `xml:"testsuite"`
}

type junitSuite struct {
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Skipped  int         `xml:"skipped,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Class   string        `xml:"classname,attr"`
	Name    string        `xml:"name,attr"`
	Seconds string        `xml:"time,attr"`
	Failure *junitProblem `xml:"failure"`
	Error   *junitProblem `xml:"error"`
	Skipped *struct{}     `xml:"skipped"`
	Out     string        `xml:"system-out,omitempty"`
}

type junitProblem struct {
	Type    string `xml:"type,attr"`
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

func (r *ciReport) junit() ([]byte, error) {
	var all junitSuites
	for _, c := range r.Cases {
		i := slices.IndexFunc(all.Suites, func(s *junitSuite) bool { return s.Name == c.Suite })
		if i < 0 {
			i = len(all.Suites)
			all.Suites = append(all.Suites, &junitSuite{Name: c.Suite})
		}
		all.Suites[i].add(c)
	}
	text, err := xml.MarshalIndent(all, "", "  ")
	return append([]byte(xml.Header), text...), err
}

func (s *junitSuite) add(c reportCase) {
	out := junitCase{Class: c.Suite, Name: c.Name, Seconds: fmt.Sprintf("%.3f", c.Seconds)}
	if c.Coverage != nil {
		out.Out = c.Coverage.String()
	}
	problem := &junitProblem{Type: c.Verdict, Message: errtext.Escape(c.Reason, ""),
		Text: errtext.Escape(c.Output, "\n\t")}
	switch c.Exit {
	case sim.Passed:
		if c.Verdict == skippedCase {
			out.Skipped = &struct{}{}
			s.Skipped++
		}
	case sim.SafetyBroken, sim.LivenessBroken, sim.Crashed:
		out.Failure = problem
		s.Failures++
	default: // CI systems show a skipped case as a success, so a run without a verdict is an error
		out.Error = problem
		s.Errors++
	}
	s.Tests++
	s.Cases = append(s.Cases, out)
}
