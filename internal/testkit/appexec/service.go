package appexec

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
)

const (
	// serviceLines of a service's output are quoted at the end of a failed run.
	serviceLines = 15
	// exitLines are quoted at its first exit. Java and Node.js print the error above a long stack trace.
	exitLines = 60
	// A shell exits with these codes if it cannot execute or find a command.
	shellCannotExecute, shellNotFound = 126, 127
)

// service is one --app. Its instances run one after the other.
type service struct {
	host, command string
	log           *processLog
	exits         int    // that no fault has caused
	firstExit     string // its status and the output before it
}

func (o *Options) serviceName(index int) string {
	if index < len(o.Names) {
		return o.Names[index]
	}
	return fmt.Sprint("app", index+1)
}

func (o *Options) checkNames() error {
	if len(o.Names) > len(o.Apps) {
		return fmt.Errorf("there are %d names for %d services; give each --app at most one", len(o.Names), len(o.Apps))
	}
	taken := []string{testHost, "cluster"} // each has a log file
	for i := range o.Apps {
		name := o.serviceName(i)
		if err := appreplay.CheckProgramName(name); err != nil {
			return err
		}
		if slices.Contains(taken, name) {
			return fmt.Errorf("the name %q is in use", name)
		}
		taken = append(taken, name)
	}
	return nil
}

// runService runs a service once. The end of ctx kills it.
func (r *run) runService(ctx context.Context, c Cluster, s *service, dial dialFunc) error {
	group, err := newProcessGroup()
	if err != nil {
		r.abort(err)
		return err
	}
	// The group ends first. A connection of an unregistered service would count as the test's, and survive.
	unregister := r.proxy.register(group.id, dial)
	defer unregister()
	defer group.close()

	err = runInGroup(ctx, group, []string{"/bin/sh", "-c", s.command}, r.env, s.log)
	if ctx.Err() != nil {
		if c.Context().Err() == nil {
			s.log.note("killed by a fault")
		}
		return ctx.Err()
	}
	exit, hasRun := errors.AsType[*exec.ExitError](err)
	if hasRun && slices.Contains([]int{shellCannotExecute, shellNotFound}, exit.ExitCode()) {
		r.abort(fmt.Errorf("--app cannot start: %s", strings.TrimSpace(lastLines(s.log.tail.String(), 1))))
	}
	if err == nil {
		err = errors.New("exit status 0") // a service must keep running, so the report shows this and it restarts
	}
	s.exits++
	if s.exits == 1 {
		s.firstExit = fmt.Sprintf("%v, after this output:\n%s", err, lastLines(s.log.tail.String(), exitLines))
		if r.FailOnExit {
			c.Fail(sim.SafetyBroken, appreplay.ServiceExited, fmt.Sprintf("%s ended by itself: %v", s.host, err))
		}
	}
	s.log.note("%v", err)
	return err
}

// describeExits returns "" for a service that only faults have ended.
func (s *service) describeExits() string {
	if s.exits == 0 {
		return ""
	}
	return fmt.Sprintf("%s ended %d times without a fault, first with %s", s.host, s.exits, s.firstExit)
}
