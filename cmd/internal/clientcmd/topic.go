package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

type topicCommands struct {
	Create   topicCreateCmd `cmd:"" help:"Create a topic. Succeeds if it already exists with the same settings."`
	Get      topicGetCmd    `cmd:"" help:"Show a topic's settings, durability and partitions."`
	Describe topicGetCmd    `cmd:"" help:"Alias for get."`
	List     topicListCmd   `cmd:"" help:"List topics."`
	Update   topicUpdateCmd `cmd:"" help:"Change a topic's settings, or add partitions."`
	Delete   topicDeleteCmd `cmd:"" help:"Permanently delete a topic and its messages."`
}

type topicCreateCmd struct {
	Flags
	Name            string         `arg:"" help:"${topic_name_help}"`
	Partitions      *uint32        `help:"Number of partitions (default: 1)." least:"1" placeholder:"N"`
	Replicas        *uint32        `help:"Replication factor: 1, 3 or 5 (default: 3)." least:"1" placeholder:"N"`
	Retention       *time.Duration `help:"${retention_help}" forever:""`
	LocalRetention  *time.Duration `help:"${local_retention_help}" forever:""`
	RetentionBytes  cli.ByteSize   `help:"Size limit per partition, such as 10GiB (0: no limit)." placeholder:"SIZE"`
	MaxMessageBytes messageSize    `help:"${largest_help}" placeholder:"SIZE"`
	IDWindow        *time.Duration `help:"${id_window_help}"`
	Owner           string         `help:"Contact for this topic (free text)."`
	cleanupFlags
}

// run creates the topic.
func (c *topicCreateCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	if err := refuseZeroRetention(c.Retention, c.LocalRetention); err != nil {
		return err
	}
	var partitions, replicas uint32
	if c.Partitions != nil {
		partitions = *c.Partitions
	}
	if c.Replicas != nil {
		replicas = *c.Replicas
	}
	resp, err := cl.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{
		Name: c.Name, Partitions: partitions, Replicas: replicas, RetentionTime: given(c.Retention),
		RetentionBytes: uint64(c.RetentionBytes), MaxMessageBytes: uint32(c.MaxMessageBytes), Owner: c.Owner,
		LocalRetentionTime: given(c.LocalRetention), Cleanup: c.request(), IdWindow: given(c.IDWindow),
	})
	if err != nil {
		return err
	}
	warn(p.std, resp.GetWarnings())
	if partitions == 0 || replicas == 0 {
		// Unlike GetTopic, a list does not wait for the partitions' leaders. The topic exists even if it fails.
		t, _ := topicOf(ctx, cl, c.Name)
		partitions, replicas = cmp.Or(partitions, t.GetPartitions()), cmp.Or(replicas, t.GetReplicas())
	}
	size := "created"
	if partitions > 0 {
		size = cli.Count(partitions, "partition")
	}
	if replicas > 0 {
		size += ", " + cli.Count(replicas, "replica") + " each"
	}
	return p.value(resp, "topic %s: %s", c.Name, size)
}

// refuseZeroRetention rejects a time that the API takes for an omitted one, although 0 means no limit in other flags.
func refuseZeroRetention(retention, local *time.Duration) error {
	const problem = "%s 0 is not a time limit; use at least 1s, or forever to remove the limit"
	switch {
	case retention != nil && *retention == 0:
		return fmt.Errorf(problem, "--retention")
	case local != nil && *local == 0:
		return fmt.Errorf(problem, "--local-retention")
	}
	return nil
}

// optional leaves a zero duration out of a request.
func optional(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

type topicGetCmd struct {
	Flags
	Name string `arg:"" help:"Topic name."`
}

// run describes the topic.
func (c *topicGetCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: c.Name})
	if err != nil {
		return err
	}
	warn(p.std, t.GetWarnings())
	err = p.proto(t, func() error { return describeTopic(p, t) })
	if failure := t.GetScheduled().GetError(); failure != nil && err == nil {
		return cmp.Or(checkTopicComplete(t), incomplete("cannot read the scheduled messages: %s", failure.GetMessage()))
	}
	return cmp.Or(err, checkTopicComplete(t))
}

func describeTopic(p *printer, t *tapedeckv1.GetTopicResponse) error {
	kept := exactDuration(t.GetRetentionTime())
	if d := t.GetExtendedRetentionTime(); d != nil {
		kept += ", extended to " + exactDuration(d) + " by a subscription"
	}
	if n := t.GetRetentionBytes(); n > 0 {
		kept += fmt.Sprintf(", at most %s per partition", cli.Size(n))
	}
	cleanup := cleanupOf(t.GetCleanup())
	if cleanup.Policy == model.CleanupCompact {
		kept = "does not apply: the latest message of each key stays"
	}
	d := t.GetDurability()
	durability := fmt.Sprintf("acknowledged after fsync on %s; survives the loss of %s; available with %d down",
		cli.Count(d.GetCopiesAtAck(), "replica"), cli.Count(d.GetLossesSurvived(), "node"), d.GetLossesWhileAvailable())
	if t.GetReplicas() == 1 {
		durability = "replication factor 1: losing a partition's node loses its data"
	}
	switch {
	case d.LossesToleratedNow != nil && d.GetLossesToleratedNow() < d.GetLossesSurvived():
		durability = fmt.Sprintf("AT RISK: replicas are down, behind, damaged or low on disk space; can lose %s "+
			"now, instead of %d", cli.Count(d.GetLossesToleratedNow(), "more node"), d.GetLossesSurvived())
	case d.GetAtRisk():
		durability = "AT RISK: replicas are down, behind, damaged or low on disk space; with all of them healthy: " +
			durability
	}
	facts := []any{"topic", t.GetName(), "owner", t.GetOwner(), "created", moment(t.GetCreateTime()), "retention", kept}
	if cleanup.Compacts() {
		facts = append(facts, "cleanup", cleanupText(cleanup))
	}
	facts = append(facts, "replicas", t.GetReplicas(), "durability", durability, "racks", rackSurvival(d),
		"key hash", keyHashName(t.GetKeyHash()), "labels", labelText(t.GetLabels()))
	if t.GetAcceptsIds() {
		facts = append(facts, "id window", exactDuration(t.GetIdWindow()))
	}
	if t.GetLogAppendTime() {
		facts = append(facts, "timestamps", "LogAppendTime: Kafka clients and seeks by event time use the append time")
	}
	if unused := t.GetUnusedKafkaConfig(); len(unused) > 0 {
		facts = append(facts, "kafka config", "stored, but without effect: "+labelText(unused))
	}
	p.facts(facts...)
	rows := make([][]any, 0, len(t.GetPartitions()))
	for name, x := range topicParts(t) {
		state := "ok"
		switch {
		case x.GetError() != nil:
			state = x.GetError().GetMessage()
		case x.GetLacksSpace():
			state = "PUBLISHES FAIL: disks are nearly full"
		case x.GetAtRisk():
			state = "at risk"
		}
		if x.GetDataLoss() && state == "ok" {
			state = "DATA LOSS"
		} else if x.GetDataLoss() {
			state = "DATA LOSS, " + state
		}
		rows = append(rows, []any{name, x.GetLeader(), strings.Join(x.GetReplicas(), ","),
			x.GetLogStart(), x.GetHighWatermark(), cli.Size(x.GetBytes()), state})
	}
	if err := p.table("PARTITION LEADER REPLICAS START END SIZE STATE", rows); err != nil {
		return err
	}
	if err := describeCompaction(p, t); err != nil {
		return err
	}
	return describeTiering(p, t)
}

func keyHashName(hash tapedeckv1.KeyHash) string {
	if hash == tapedeckv1.KeyHash_KEY_HASH_MURMUR2 {
		return "murmur2, as in Kafka's Java client"
	}
	return "xxh64"
}

// topicParts yields a topic's partitions by number, and then the one that holds its scheduled messages.
func topicParts(t *tapedeckv1.GetTopicResponse) iter.Seq2[any, *tapedeckv1.PartitionInfo] {
	return func(yield func(any, *tapedeckv1.PartitionInfo) bool) {
		for _, p := range t.GetPartitions() {
			if !yield(p.GetPartition(), p) {
				return
			}
		}
		if p := t.GetScheduled(); p != nil {
			yield("scheduled", p)
		}
	}
}

// labelText lists labels as key=value, sorted by key.
func labelText(labels map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		pairs = append(pairs, key+"="+labels[key])
	}
	return strings.Join(pairs, ", ")
}

type topicListCmd struct{ Flags }

// run lists the topics.
func (c *topicListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	topics, err := cl.ListTopics(ctx)
	if err != nil {
		return err
	}
	return p.proto(&tapedeckv1.ListTopicsResponse{Topics: topics}, func() error {
		rows := make([][]any, 0, len(topics))
		for _, t := range topics {
			kept := exactDuration(t.GetRetentionTime())
			switch cleanupOf(t.GetCleanup()).Policy {
			case model.CleanupCompact:
				kept = "compact"
			case model.CleanupCompactDelete:
				kept = "compact," + kept
			default:
			}
			rows = append(rows, []any{t.GetName(), t.GetPartitions(), t.GetReplicas(), kept,
				moment(t.GetCreateTime()), t.GetOwner()})
		}
		return p.table("TOPIC PARTITIONS REPLICAS RETENTION CREATED OWNER", rows)
	})
}

type topicUpdateCmd struct {
	Flags
	settingsUpdate
	Name            string         `arg:"" help:"Topic name."`
	Partitions      *uint32        `help:"${new_partitions_help}" placeholder:"N"`
	Replicas        *uint32        `help:"New replication factor: 1, 3 or 5." placeholder:"N" env:"-"`
	Retention       *time.Duration `help:"How long to retain messages, such as 12h, 30d or forever." forever:""`
	LocalRetention  *time.Duration `help:"${local_retention_help}" forever:""`
	RetentionBytes  *cli.ByteSize  `help:"Size limit per partition, such as 10GiB (0: no limit)." placeholder:"SIZE"`
	MaxMessageBytes *messageSize   `help:"${largest_help}" placeholder:"SIZE"`
	IDWindow        *time.Duration `help:"${id_window_help}"`
	Force           bool           `help:"${force_update_help}" env:"-" confirms:""`
	cleanupFlags
}

// run changes what flags were given for.
func (c *topicUpdateCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	req := &tapedeckv1.UpdateTopicRequest{
		Topic: c.Name, Partitions: c.Partitions, RetentionBytes: (*uint64)(c.RetentionBytes),
		MaxMessageBytes: (*uint32)(c.MaxMessageBytes), Replicas: c.Replicas, Cleanup: c.request(), Force: c.Force,
	}
	if err := refuseZeroRetention(c.Retention, c.LocalRetention); err != nil {
		return err
	}
	req.RetentionTime, req.LocalRetentionTime = given(c.Retention), given(c.LocalRetention)
	req.IdWindow = given(c.IDWindow)
	if len(c.requested) == 0 {
		return errors.New("nothing changed: pass --partitions, --retention, --local-retention, " +
			"--replicas, --retention-bytes, --max-message-bytes, --id-window or a compaction setting such as --cleanup")
	}
	err := c.apply(p.std, p, "topic "+c.Name,
		func() ([]setting, error) { return topicSettings(ctx, cl, c.Name) },
		func() (proto.Message, error) {
			resp, err := cl.UpdateTopic(ctx, req)
			warn(p.std, resp.GetWarnings())
			return resp, err
		})
	if err == nil && c.Partitions != nil {
		p.std.Notef("Kafka consumers with auto.offset.reset=latest skip the records that reach the new partitions " +
			"before they do; tapedeck group reset with --partitions replays those")
	}
	if err == nil && c.Replicas != nil {
		p.std.Notef("replicas are added or removed in the background; wait for that with: tapedeck cluster rebalance")
	}
	if err == nil && req.GetRetentionBytes() > 0 {
		p.std.Notef("retention deletes whole segments, oldest first, so a partition can temporarily exceed its size limit")
	}
	return err
}

// topicOf is a topic's definition; nil if there is none.
func topicOf(ctx context.Context, cl *client.Client, name string) (*tapedeckv1.Topic, error) {
	all, err := cl.ListTopics(ctx)
	i := slices.IndexFunc(all, func(t *tapedeckv1.Topic) bool { return t.GetName() == name })
	if i < 0 {
		return nil, err
	}
	return all[i], nil
}

type topicDeleteCmd struct {
	Flags
	Name  string `arg:"" help:"Topic name."`
	Force bool   `help:"Also delete the topic's subscriptions and its waiting dead letters." env:"-" confirms:""`
}

// run deletes the topic.
func (c *topicDeleteCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	if c.Force {
		defer watchLetters(ctx, cl, p.std, c.Name)()
	}
	resp, err := cl.DeleteTopic(ctx, &tapedeckv1.DeleteTopicRequest{Topic: c.Name, Force: c.Force})
	if err != nil {
		return err
	}
	return p.value(resp, "topic %s deleted", c.Name)
}

// warn prints the warnings of a response.
func warn(s *cli.Stdio, warnings []string) {
	for _, w := range warnings {
		s.Notef("warning: %s", cellText(w))
	}
}

// describeTiering prints where a topic's messages are, if the cluster has an object store.
func describeTiering(p *printer, t *tapedeckv1.GetTopicResponse) error {
	if t.GetTiering() == nil {
		return nil
	}
	retention := "no local retention, so messages also stay on disk"
	if d := t.GetTiering().GetLocalRetentionTime(); d != nil {
		retention = "local retention " + exactDuration(d)
	}
	if err := p.value(nil, "\ntiered storage: %s", retention); err != nil {
		return err
	}
	var rows [][]any
	for name, partition := range topicParts(t) {
		row := []any{name, "", "", "", "", "", "", "unknown"}
		if x := partition.GetTiering(); x != nil {
			row = append(row[:1], x.GetLocalStart(), x.GetTieredEnd(), x.GetBackupEnd(), cli.Size(x.GetLocalBytes()),
				cli.Size(x.GetTieredBytes()), cli.Size(x.GetPendingBytes()), cmp.Or(x.GetError(), "ok"))
		}
		rows = append(rows, row)
	}
	return p.table("PARTITION LOCAL-START TIERED-END BACKUP-END LOCAL TIERED PENDING STORE", rows)
}

// messageSize is a size that fits what a message may have.
type messageSize uint32

// UnmarshalText implements encoding.TextUnmarshaler.
func (m *messageSize) UnmarshalText(text []byte) error {
	var b cli.ByteSize
	if err := b.UnmarshalText(text); err != nil {
		return err
	}
	if b > math.MaxUint32 {
		return fmt.Errorf("%q exceeds the maximum message size of %s", text, cli.Size(model.MaxLargeMessageBytes))
	}
	*m = messageSize(b)
	return nil
}
