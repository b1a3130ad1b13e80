package workload

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/bench"
)

// Timer measures a function, which returns the number of messages or calls that it has completed.
type Timer func(work func() (int, error)) error

// Operator is a Topic that can run workloads of the kind Operation.
type Operator interface {
	// Operate prepares the operation, passes its work to the timer, and checks the result. The topic has the backlog.
	Operate(ctx context.Context, req *Request, timer Timer) error
}

// operate measures one operation on a new topic.
func (r *Runner) operate(ctx context.Context, req *Request, result *bench.Result) (err error) {
	topic, err := r.filledTopic(ctx, req)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cleanUp(ctx, topic.Delete)) }()
	operator, isOperator := topic.(Operator)
	if !isOperator {
		return fmt.Errorf("%s has no operations", req.System)
	}
	return operator.Operate(ctx, req, func(work func() (int, error)) error {
		bench.CollectGarbage()
		waitForProfile := r.startProfile(ctx, req)
		var used Cost
		var count int
		start := time.Now()
		err := used.Add(ctx, r.Broker.PIDs, func() (err error) {
			count, err = work()
			return err
		})
		result.Rounds = append(result.Rounds, used.Figures(req.Spec, int64(count), time.Since(start)))
		return errors.Join(err, waitForProfile())
	})
}

// RunScript runs an operation in Node.js, with the client of web/bench that has the given name. The script prints a
// line when its work starts, and the number of messages when that has ended.
func RunScript(ctx context.Context, req *Request, timer Timer, client, topic string, servers []string) error {
	cmd := exec.CommandContext(ctx, "node", req.Script, "--client", client, "--operation", req.Spec.Operation,
		"--servers", strings.Join(servers, ","), "--topic", topic, "--bytes", fmt.Sprint(req.Spec.MessageBytes),
		"--backlog", fmt.Sprint(req.Spec.Backlog), "--duration", fmt.Sprint(req.Duration.Milliseconds()))
	cmd.Stderr = os.Stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	lines := bufio.NewReader(stdout)
	if _, err = lines.ReadString('\n'); err == nil {
		err = timer(func() (count int, err error) {
			_, err = fmt.Fscanln(lines, &count)
			return count, err
		})
	}
	return errors.Join(err, cmd.Wait())
}
