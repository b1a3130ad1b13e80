package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	runtimepprof "runtime/pprof"
	"time"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

type benchCommands struct {
	Publish  benchPublishCmd  `cmd:"" help:"Measure publish throughput and acknowledgment latency."`
	Consume  benchConsumeCmd  `cmd:"" help:"Fill a topic, then measure consume throughput with acknowledgments."`
	E2e      benchE2eCmd      `cmd:"" name:"e2e" help:"Publish and consume concurrently; measure end-to-end latency."`
	Failover benchFailoverCmd `cmd:"" help:"Publish while leaders are killed, then verify acknowledged messages."`
}

// benchFlags are every load's.
type benchFlags struct {
	Server  []string      `help:"${server_help}" default:"http://127.0.0.1:7070" placeholder:"ADDRESS"`
	Timeout time.Duration `help:"Timeout for each request." default:"10s"`
	Name    string        `help:"Label of the result in the report." placeholder:"TEXT"`
	JSON    string        `name:"json" env:"TAPEDECK_BENCH_JSON" help:"Write JSON results to a file." placeholder:"FILE"`
	Plot    string        `help:"Write an HTML page with charts to this file." placeholder:"FILE.html"`
	Profile string        `help:"Write this process's CPU profile to this file." placeholder:"FILE"`
	routingFlags

	Topic      string `help:"Topic to use (default: a temporary topic)." placeholder:"NAME"`
	Partitions uint32 `help:"Number of partitions, if the topic is created." default:"1"`
	Replicas   uint32 `help:"Replication factor, if the topic is created." default:"3"`

	MessageSize   cli.ByteSize  `help:"Payload size (default: 1024)." default:"1024" placeholder:"SIZE"`
	BatchBytes    cli.ByteSize  `help:"Send a batch when it reaches this size (0: client default)." placeholder:"SIZE"`
	BatchMessages int           `help:"Send a batch when it has this many messages (0: client default)."`
	Linger        time.Duration `help:"Time to fill a batch (0: client default; negative: do not wait)." least:"-1h"`
	InFlight      int           `help:"In-flight requests per partition and producer (0: client default)."`
	Window        int           `help:"Maximum unacknowledged messages across all publishers." default:"4096"`
	Compression   string        `help:"Compression: none, zstd or s2." enum:"none,zstd,s2" default:"none"`
	Publishers    int           `help:"Number of publishing goroutines." default:"1"`
	Producers     int           `help:"Number of producers shared by the publishers." default:"1"`
	Keys          int           `help:"Number of distinct keys (0: no keys)."`
	Zipf          float64       `help:"Pick keys from a Zipf distribution with this exponent (above 1)." placeholder:"S"`
	Rate          float64       `help:"Open-loop publish rate in messages per second (0: unlimited)."`

	Warmup   time.Duration `help:"Warm-up time, excluded from the results." default:"2s"`
	Duration time.Duration `help:"Duration of each round." default:"5s"`
	Rounds   int           `help:"Number of rounds; the median is reported." default:"5"`
}

func (f *benchFlags) load() bench.Load {
	return bench.Load{
		Topic: f.Topic, Partitions: f.Partitions, Replicas: f.Replicas, MessageBytes: int(f.MessageSize),
		BatchBytes: int(f.BatchBytes), BatchMessages: f.BatchMessages, Linger: f.Linger, InFlight: f.InFlight,
		Window: f.Window, Compression: f.Compression, Publishers: f.Publishers, Producers: f.Producers,
		Keys: f.Keys, Zipf: f.Zipf, Rate: f.Rate, Warmup: f.Warmup, Duration: f.Duration, Rounds: f.Rounds,
	}
}

// with runs one load and reports it.
func (f *benchFlags) with(ctx context.Context, std *cli.Stdio, do func(*client.Client, bench.Load, bench.Meter) (
	*bench.Result, error)) error {
	flags := Flags{Server: f.Server, Timeout: f.Timeout, routingFlags: f.routingFlags}
	c, err := flags.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	meter, err := reachableMeter(ctx, c, std)
	if err != nil {
		return flags.explain(err)
	}
	l := f.load()
	if l.Topic == "" {
		l.Topic = fmt.Sprintf("bench-%d", time.Now().UnixNano())
		defer bench.RemoveTopic(ctx, c, l.Topic)
	}
	bench.HoldGarbage()
	report := bench.NewReport()
	if f.Profile != "" {
		stop, err := profileCPU(f.Profile)
		if err != nil {
			return fmt.Errorf("--profile: %w", err)
		}
		defer stop()
	}
	defer cli.ProgressLabel(std.Err, "running the benchmark")()
	r, err := do(c, l, meter)
	if r != nil && len(r.Rounds) > 0 {
		if r.Name = f.Name; r.Name == "" {
			r.Name = r.Kind
		}
		report.Results = append(report.Results, r)
		err = errors.Join(err, f.write(report, std.Out))
		if r.Median.Ack != nil && r.Median.PerSecond < 0.95*f.Rate {
			fmt.Fprintln(std.Err, "warning: the benchmark did not reach --rate, so latencies include queueing")
		}
	}
	return flags.explain(err)
}

func (f *benchFlags) write(report *bench.Report, out io.Writer) error {
	err := report.Table(out)
	if f.JSON != "" {
		err = errors.Join(err, report.WriteJSON(f.JSON))
	}
	if f.Plot != "" {
		err = errors.Join(err, report.WritePage(f.Plot))
	}
	return err
}

type benchPublishCmd struct{ benchFlags }

// Run publishes.
func (b *benchPublishCmd) Run(ctx context.Context, std *cli.Stdio) error {
	return b.with(ctx, std, func(c *client.Client, l bench.Load, m bench.Meter) (*bench.Result, error) {
		return bench.Publish(ctx, c, l, m)
	})
}

// readerFlags say how a subscription is read.
type readerFlags struct {
	Members     int           `help:"Number of subscription members." default:"1"`
	Concurrency int           `help:"Concurrent handlers per member." default:"1"`
	Buffer      int           `help:"Messages buffered per member (0: client default)."`
	AckInterval time.Duration `help:"Interval at which acknowledgments are sent (0: client default)."`
}

func (f *readerFlags) readers() bench.Readers {
	return bench.Readers{
		Members: f.Members, Concurrency: f.Concurrency, Buffer: f.Buffer, AckInterval: f.AckInterval,
	}
}

type benchConsumeCmd struct {
	benchFlags
	readerFlags
	Messages int `help:"Fill the topic to this many messages." default:"200000"`
}

// Run reads.
func (b *benchConsumeCmd) Run(ctx context.Context, std *cli.Stdio) error {
	return b.with(ctx, std, func(c *client.Client, l bench.Load, m bench.Meter) (*bench.Result, error) {
		return bench.Consume(ctx, c, bench.Consumption{Load: l, Readers: b.readers(), Messages: b.Messages}, m)
	})
}

type benchE2eCmd struct {
	benchFlags
	readerFlags
}

// Run publishes and reads.
func (b *benchE2eCmd) Run(ctx context.Context, std *cli.Stdio) error {
	return b.with(ctx, std, func(c *client.Client, l bench.Load, m bench.Meter) (*bench.Result, error) {
		return bench.EndToEnd(ctx, c, l, b.readers(), m)
	})
}

type benchFailoverCmd struct {
	benchFlags
	Times   int           `help:"Number of times to kill a leader." default:"5"`
	Settle  time.Duration `help:"Pause after each kill and each restart." default:"3s"`
	Kill    string        `help:"Shell command that kills the node named by $$NODE." required:"" placeholder:"COMMAND"`
	Restore string        `help:"Shell command that restarts that node." required:"" placeholder:"COMMAND"`
}

// Run publishes and has leaders killed.
func (b *benchFailoverCmd) Run(ctx context.Context, std *cli.Stdio) error {
	return b.with(ctx, std, func(c *client.Client, l bench.Load, _ bench.Meter) (*bench.Result, error) {
		return bench.Failover{
			Load: l, Times: b.Times, Settle: b.Settle, Kill: nodeCommand(std, b.Kill), Restore: nodeCommand(std, b.Restore),
		}.Run(ctx, c)
	})
}

// nodeCommand runs a command for a node.
func nodeCommand(std *cli.Stdio, command string) func(context.Context, string) error {
	return func(ctx context.Context, node string) error {
		cmd := exec.CommandContext(ctx, "sh", "-c", command)
		cmd.Env = append(os.Environ(), "NODE="+node)
		cmd.Stdout, cmd.Stderr = cli.UnwrapStream(std.Err), cli.UnwrapStream(std.Err)
		return cmd.Run()
	}
}

// profileCPU writes this process's CPU profile to a file until stop.
func profileCPU(file string) (stop func(), err error) {
	f, err := os.Create(file)
	if err != nil {
		return nil, err
	}
	if err := runtimepprof.StartCPUProfile(f); err != nil {
		_ = f.Close()
		return nil, err
	}
	return func() { runtimepprof.StopCPUProfile(); _ = f.Close() }, nil
}
