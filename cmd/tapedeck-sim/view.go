package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	commandline "github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/internal/testkit/viewer"
	"github.com/tapedeck/tapedeck/sim"
)

// viewFlags say how a run is shown.
type viewFlags struct {
	Trace  bool   `help:"Print one line per significant event: time, actor, event and details."`
	HTML   string `type:"path" placeholder:"FILE" help:"Write the run as a self-contained HTML page."`
	Events string `placeholder:"FROM..TO" help:"${events_help}"`
}

// view prepares to look on.
func (c *viewFlags) view(out *output) (sim.View, error) {
	var see sim.View
	if folder := filepath.Dir(c.HTML); c.HTML != "" {
		// A run may take long: what cannot be written is known before it.
		if st, err := os.Stat(folder); err != nil || !st.IsDir() {
			return see, fmt.Errorf("--html: directory %s does not exist", folder)
		}
	}
	if c.Trace {
		see.Line = func(s string) { fmt.Fprintln(out, s) }
	}
	if c.HTML != "" || c.Events != "" {
		see.Film = &sim.Film{}
	}
	if c.Events != "" {
		from, until, err := parseSpan(c.Events)
		if err != nil {
			return see, err
		}
		see.Film.From, see.Film.Until = from, until
	}
	return see, nil
}

// parseSpan reads two moments, FROM..TO.
func parseSpan(s string) (from, until time.Duration, err error) {
	a, b, _ := strings.Cut(s, "..")
	from, err1 := commandline.ParseDuration(a)
	until, err2 := commandline.ParseDuration(b)
	if err1 != nil || err2 != nil || from < 0 || until <= from {
		return 0, 0, fmt.Errorf("--events=%s is not of the form 12s..12.5s", s)
	}
	return from, until, nil
}

// show writes what was asked for of a run that has ended.
func (c *viewFlags) show(out *output, r viewer.Run) error {
	if c.Events != "" {
		for _, line := range r.Film.Text() {
			fmt.Fprintln(out, line)
		}
	}
	if c.HTML == "" {
		return nil
	}
	f, err := os.Create(c.HTML)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	if err := errors.Join(viewer.Write(w, r), w.Flush(), f.Close()); err != nil {
		return err
	}
	fmt.Fprintf(out, "page      %s\n", c.HTML)
	return nil
}
