package bench

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/client"
)

// Usage is what processes have used since they began.
type Usage struct {
	CPU     float64 // core-seconds
	Written float64 // bytes
}

// Meter reads what the nodes have used, all together.
type Meter func(context.Context) (Usage, error)

func (u Usage) sub(v Usage) Usage { return Usage{u.CPU - v.CPU, u.Written - v.Written} }

// MetricsMeter reads the metrics that every node of the cluster serves. Of the
// bytes written these tell the journal's alone.
func MetricsMeter(c *client.Client) Meter {
	return func(ctx context.Context) (Usage, error) {
		cluster, err := c.GetCluster(ctx)
		if err != nil {
			return Usage{}, fmt.Errorf("list the nodes: %w", err)
		}
		var sum Usage
		counted := map[float64]bool{}
		for _, n := range cluster.GetNodes() {
			u, process, err := scrape(ctx, c, n.GetAddress())
			if err != nil {
				return Usage{}, fmt.Errorf("metrics of node %s: %w", n.GetId(), err)
			}
			if counted[process] {
				u.CPU = 0
			}
			counted[process] = true
			sum.CPU, sum.Written = sum.CPU+u.CPU, sum.Written+u.Written
		}
		return sum, nil
	}
}

func scrape(ctx context.Context, c *client.Client, address string) (u Usage, process float64, err error) {
	text, err := c.Metrics(ctx, address)
	for line := range strings.SplitSeq(text, "\n") {
		name, value, ok := sample(line)
		switch {
		case !ok:
		case name == "process_cpu_seconds_total":
			u.CPU = value
		case name == "tapedeck_process_instance":
			process = value
		case name == "tapedeck_journal_bytes_total", name == "tapedeck_file_bytes_total":
			u.Written += value
		}
	}
	return u, process, err
}

// sample takes a line of the text format apart; labels are left out.
func sample(line string) (name string, value float64, ok bool) {
	if line == "" || line[0] == '#' {
		return "", 0, false
	}
	at := strings.LastIndexByte(line, ' ')
	if at < 0 {
		return "", 0, false
	}
	value, err := strconv.ParseFloat(line[at+1:], 64)
	name, _, _ = strings.Cut(line[:at], "{")
	return name, value, err == nil
}
