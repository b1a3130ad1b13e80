package clientcmd

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

// cleanupFlags are the compaction settings of topic create and topic update.
type cleanupFlags struct {
	Cleanup            *cleanupPolicy `help:"${cleanup_help}" placeholder:"POLICY"`
	TombstoneRetention *time.Duration `help:"${tombstone_retention_help}" forever:""`
	MinCompactionLag   *time.Duration `help:"Do not compact messages that are younger than this."`
	MaxCompactionLag   *time.Duration `help:"Start a compaction when a message reaches this age (0: no limit)."`
}

func (f *cleanupFlags) request() *tapedeckv1.Cleanup {
	if *f == (cleanupFlags{}) {
		return nil
	}
	given := func(d *time.Duration) *durationpb.Duration {
		if d == nil {
			return nil
		}
		return durationpb.New(*d)
	}
	c := &tapedeckv1.Cleanup{TombstoneRetention: given(f.TombstoneRetention),
		MinCompactionLag: given(f.MinCompactionLag), MaxCompactionLag: given(f.MaxCompactionLag)}
	if f.Cleanup != nil {
		c.Policy = tapedeckv1.CleanupPolicy(*f.Cleanup)
	}
	return c
}

type cleanupPolicy model.CleanupPolicy

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *cleanupPolicy) UnmarshalText(text []byte) error {
	policy, ok := map[string]model.CleanupPolicy{"delete": model.CleanupDelete, "compact": model.CleanupCompact,
		"compact,delete": model.CleanupCompactDelete, "delete,compact": model.CleanupCompactDelete}[string(text)]
	if !ok {
		return fmt.Errorf("%q is not a cleanup policy; use delete, compact or compact,delete", text)
	}
	*p = cleanupPolicy(policy)
	return nil
}

func cleanupOf(c *tapedeckv1.Cleanup) model.Cleanup {
	return model.Cleanup{Policy: model.CleanupPolicy(c.GetPolicy()),
		TombstoneRetention: c.GetTombstoneRetention().AsDuration(),
		MinLag:             c.GetMinCompactionLag().AsDuration(), MaxLag: c.GetMaxCompactionLag().AsDuration()}
}

func cleanupSettings(c model.Cleanup) []setting {
	return []setting{
		{"cleanup", c.Policy.String()},
		{"tombstone-retention", exactDuration(durationpb.New(c.Tombstones()))},
		{"min-compaction-lag", orNone(c.MinLag, cli.FormatDuration)},
		{"max-compaction-lag", orNone(c.MaxLag, cli.FormatDuration)},
	}
}

func cleanupText(c model.Cleanup) string {
	s := cleanupSettings(c)
	return fmt.Sprintf("%s; tombstone retention %s, minimum lag %s, maximum lag %s",
		s[0].value, s[1].value, s[2].value, s[3].value)
}

// describeCompaction prints the progress of the partitions that report any.
func describeCompaction(p *printer, t *tapedeckv1.GetTopicResponse) error {
	var rows [][]any
	for _, partition := range t.GetPartitions() {
		c, state := partition.GetCompaction(), "idle"
		switch {
		case c == nil:
			continue
		case c.GetStalledFor() != nil:
			state = "no progress for " + ago(c.GetStalledFor()) + ": " + c.GetError()
		case c.GetError() != "":
			state = c.GetError()
		case c.Percent != nil:
			state = fmt.Sprintf("running, %d%%", c.GetPercent())
		}
		rows = append(rows, []any{partition.GetPartition(), c.GetCompactedEnd(), cli.Size(c.GetCompactedBytes()),
			cli.Size(c.GetBacklogBytes()), state})
	}
	if len(rows) == 0 {
		return nil
	}
	if err := p.value(nil, "\ncompaction:"); err != nil {
		return err
	}
	return p.table("PARTITION COMPACTED-END COMPACTED BACKLOG STATE", rows)
}
