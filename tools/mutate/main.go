// Command mutate measures how many mechanical changes to core, node and disk the simulator and
// the tests detect. Run it in the module root; see docs/internals/bugs.md.
//
// All sampled mutations are compiled into one build and switched on one at a time. A first pass
// with none switched on must succeed, and records which seeds and tests each mutation can affect.
//
// A condition or an operand of a logical operator becomes always true or always false. An assignment, increment or
// call statement is removed. An integer comparison gets the opposite result for equal operands. Integer + and -, and
// min and max, are exchanged. Packages that use real files or sockets are not mutated.
//
// A mutation also counts as caught if it exceeds 3 GiB of memory (enforced on Linux), or five times the unmutated CPU
// time plus 5 seconds. An undecided verdict does not count.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/tools/mutate/internal/mutant"
)

type options struct {
	sample       uint64
	count        int
	match        *regexp.Regexp
	only         []int
	list         bool
	seeds, tries int
	testCPU      time.Duration
	grace        time.Duration
	workers      int

	checkout    string
	simulator   string   // the main package
	directories []string // mutated
	tests       []string // package patterns; these tests open no sockets
}

func main() {
	o := options{checkout: ".", simulator: "./cmd/tapedeck-sim", directories: []string{"core", "node", "disk"},
		tests: []string{"./core/...", "./node", "./disk/record", "./disk/segment", "./tools/fixtures"},
		match: regexp.MustCompile(""), grace: 5 * time.Second}
	flag.Uint64Var(&o.sample, "sample", 1, "seed that selects the mutations")
	flag.IntVar(&o.count, "count", 50, "number of mutations")
	flag.TextVar(o.match, "match", o.match, "sample only mutations whose description matches this `regexp`")
	flag.Func("only", "run only these `numbers` of the sample, such as 3,17", func(list string) error {
		for number := range strings.SplitSeq(list, ",") {
			id, err := strconv.Atoi(number)
			if err != nil {
				return err
			}
			o.only = append(o.only, id)
		}
		return nil
	})
	flag.BoolVar(&o.list, "list", false, "print the sample and exit")
	flag.IntVar(&o.seeds, "seeds", 200, "number of simulator seeds, from 1")
	flag.IntVar(&o.tries, "tries", 30, "seeds to try per mutation, of those that reach it")
	flag.DurationVar(&o.testCPU, "test-cpu", 10*time.Second, "CPU time for scenarios and tests per mutation; 0 skips them")
	flag.IntVar(&o.workers, "workers", runtime.GOMAXPROCS(0), "number of parallel processes")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := o.validate(flag.Args())
	if err == nil {
		err = run(ctx, o, log.New(os.Stdout, "", 0))
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func (o *options) validate(arguments []string) error {
	switch _, err := os.Stat(o.simulator); {
	case err != nil:
		return fmt.Errorf("run this command in the root of the source tree: %w", err)
	case len(arguments) > 0:
		return fmt.Errorf("unexpected argument %q", arguments[0])
	case o.count < 1 || o.count > mutant.Limit:
		return fmt.Errorf("-count must be between 1 and %d", mutant.Limit)
	case min(o.seeds, o.tries, o.workers) < 1:
		return errors.New("-seeds, -tries and -workers must be at least 1")
	}
	return nil
}
