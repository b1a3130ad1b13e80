package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/compat"
)

// Knob is one option by name, as text.
type Knob struct {
	Name string
	Get  func() string
	Set  func(string) error
}

// KnobGroup is one concern's options: a command of the scenario language.
type KnobGroup struct {
	Name  string
	Knobs []Knob
}

func durationKnob(name string, v *time.Duration) Knob {
	return Knob{name, v.String, func(s string) (err error) {
		if *v, err = time.ParseDuration(s); err != nil {
			return fmt.Errorf("%q is not a duration with a unit, such as 200ms or 2s", s)
		}
		return nil
	}}
}

func numberKnob[T ~int | ~int64 | ~uint64 | ~uint32](name string, v *T) Knob {
	return Knob{name, func() string { return fmt.Sprint(*v) }, func(s string) error {
		n, err := strconv.ParseUint(s, 10, 63)
		if err != nil || uint64(T(n)) != n {
			return fmt.Errorf("%q is not a number", s)
		}
		*v = T(n)
		return nil
	}}
}

// releaseKnob sets a node's release. 0, the default, stands for the latest one.
func releaseKnob(name string, v *compat.Version) Knob {
	var parsed uint64
	number := numberKnob(name, &parsed)
	return Knob{name, func() string { return fmt.Sprint(*v) }, func(s string) error {
		if err := number.Set(s); err != nil {
			return err
		}
		if err := CheckRelease(parsed); err != nil && parsed != 0 {
			return err
		}
		*v = compat.Version(parsed)
		return nil
	}}
}

// Knobs are the options but for cluster, topics and strikes, by concern.
func (o *Options) Knobs() []KnobGroup {
	return []KnobGroup{
		{"timing", o.timingKnobs()}, {"limits", o.limitKnobs()}, {"network", o.networkKnobs()},
		{"disks", o.diskKnobs()}, {"clocks", o.clockKnobs()}, {"load", o.LoadKnobs()},
		{"harm", []Knob{numberKnob("replay", &o.Harm.Replay), durationKnob("full", &o.Harm.Full),
			durationKnob("fail_for", &o.Harm.FailFor), numberKnob("mixed_settings", &o.Harm.MixedSettings),
			numberKnob("capacity", &o.Harm.Capacity), durationKnob("stop_delay", &o.Harm.StopDelay)}},
		{"operator", o.operatorKnobs()}, {"choices", o.choiceKnobs()}, {"objects", o.objectKnobs()},
		{"placement", o.Operator.Placement.knobs()},
	}
}

func (o *Options) timingKnobs() []Knob {
	t := &o.Timing
	return []Knob{durationKnob("heartbeat", &t.Heartbeat), durationKnob("election", &t.Election),
		durationKnob("read_index_wait", &t.ReadIndexWait), durationKnob("try_timeout", &t.TryTimeout),
		durationKnob("mark_after", &t.MarkAfter), durationKnob("checkpoint_after", &t.CheckpointAfter),
		durationKnob("scrub_every", &t.ScrubEvery), durationKnob("tell", &t.Tell)}
}

func (o *Options) limitKnobs() []Knob {
	l := &o.Limits
	return []Knob{numberKnob("window_entries", &l.WindowEntries), numberKnob("window_bytes", &l.WindowBytes),
		numberKnob("inflight_messages", &l.InflightMessages), numberKnob("inflight_bytes", &l.InflightBytes),
		numberKnob("uncommitted_bytes", &l.UncommittedBytes), numberKnob("hot_bytes", &l.HotBytes),
		numberKnob("recent_bytes", &l.RecentBytes),
		numberKnob("checkpoint_bytes", &l.CheckpointBytes), numberKnob("segment_bytes", &l.SegmentBytes),
		durationKnob("segment_age", &l.SegmentAge), numberKnob("free_low", &l.FreeLow),
		numberKnob("free_high", &l.FreeHigh), numberKnob("segment_queue_bytes", &l.SegmentQueueBytes),
		numberKnob("max_ahead", &l.MaxAhead), numberKnob("state_bytes", &l.StateBytes),
		numberKnob("straight_bytes", &l.StraightBytes), numberKnob("step_bytes", &l.StepBytes),
		numberKnob("compaction_keys", &l.CompactionKeys), numberKnob("compaction_rate", &l.CompactionRate),
		numberKnob("schedule_bytes", &l.ScheduleBytes), numberKnob("transfer_bytes", &l.TransferBytes),
		numberKnob("background_reads", &l.BackgroundReads), numberKnob("scrub_bytes", &l.ScrubBytes),
		numberKnob("max_ids", &l.MaxIDs), numberKnob("node_ids", &l.NodeIDs)}
}

func (o *Options) networkKnobs() []Knob {
	n := &o.Network
	return []Knob{durationKnob("min_delay", &n.MinDelay), durationKnob("max_delay", &n.MaxDelay),
		numberKnob("loss", &n.Loss), numberKnob("duplicate", &n.Duplicate), numberKnob("reorder", &n.Reorder),
		numberKnob("burst", &n.Burst), numberKnob("damage", &n.Damage), durationKnob("client_min_delay", &n.ClientMinDelay),
		durationKnob("client_max_delay", &n.ClientMaxDelay), numberKnob("client_loss_of_request", &n.ClientLossOfRequest),
		numberKnob("client_loss_of_reply", &n.ClientLossOfReply), numberKnob("bandwidth", &n.Bandwidth)}
}

func (o *Options) diskKnobs() []Knob {
	d := &o.Disk
	return []Knob{durationKnob("min_sync", &d.MinSync), durationKnob("max_sync", &d.MaxSync),
		durationKnob("min_write", &d.MinWrite), durationKnob("max_write", &d.MaxWrite),
		numberKnob("stall", &d.Stall), numberKnob("sync_stall", &d.SyncStall),
		durationKnob("stall_for", &d.StallFor), numberKnob("torn_tail", &d.TornTail)}
}

func (o *Options) clockKnobs() []Knob {
	return []Knob{durationKnob("max_offset", &o.Clock.MaxOffset), numberKnob("max_drift", &o.Clock.MaxDrift)}
}

func (o *Options) LoadKnobs() []Knob {
	l := &o.Load
	return []Knob{numberKnob("operations", &l.Operations), numberKnob("stop", &l.Stop), numberKnob("keys", &l.Keys),
		numberKnob("producers", &l.Producers), numberKnob("plain", &l.Plain),
		numberKnob("subscriptions", &l.Subscriptions), numberKnob("consumers", &l.Consumers), numberKnob("raw", &l.Raw),
		numberKnob("readers", &l.Readers), numberKnob("seekers", &l.Seekers), numberKnob("describers", &l.Describers),
		numberKnob("keepers", &l.Keepers),
		numberKnob("visitors", &l.Visitors), durationKnob("unused", &l.Unused),
		numberKnob("latecomers", &l.Latecomers), numberKnob("contract", &l.Contract), numberKnob("push", &l.Push),
		numberKnob("progress", &l.Progress), numberKnob("prefetch", &l.Prefetch), numberKnob("pauses", &l.Pauses),
		numberKnob("kafka", &l.Kafka), numberKnob("group", &l.Group), numberKnob("schedulers", &l.Schedulers),
		numberKnob("group_protocol", &l.GroupProtocol), numberKnob("model", &l.Model),
		numberKnob("ids", &l.IDs), durationKnob("id_window", &l.IDWindow),
		numberKnob("share", &l.Share), numberKnob("share_kind", &l.ShareKind),
		numberKnob("compact", &l.Compact), numberKnob("redrive", &l.Redrive), numberKnob("secured", &l.Secured),
		numberKnob("lookups", &l.Lookups), numberKnob("tail", &l.Tail), numberKnob("pubsub", &l.PubSub),
		numberKnob("rivals", &l.Rivals), numberKnob("payload", &l.Payload), durationKnob("session", &l.Session),
		durationKnob("ack_deadline", &l.AckDeadline),
		numberKnob("restart", &l.Restart), numberKnob("filtered", &l.Filtered), numberKnob("wanted", &l.Wanted),
		numberKnob("filter", &l.Filter), numberKnob("scattered", &l.Scattered), numberKnob("compressed", &l.Compressed),
		numberKnob("invalid", &l.Invalid), durationKnob("min_lag", &l.MinLag), numberKnob("minority", &l.Minority),
		numberKnob("pace", &l.Pace), numberKnob("brief", &l.Brief), durationKnob("setup_faults", &l.SetupFaults)}
}

func (o *Options) operatorKnobs() []Knob {
	p := &o.Operator
	return []Knob{durationKnob("move", &p.Move), durationKnob("transfer", &p.Transfer), durationKnob("drain", &p.Drain),
		durationKnob("drain_for", &p.DrainFor), durationKnob("join", &p.Join), durationKnob("join_for", &p.JoinFor),
		durationKnob("topic", &p.Topic), durationKnob("topic_for", &p.TopicFor), durationKnob("names", &p.Names),
		durationKnob("partitions", &p.Partitions), durationKnob("retention", &p.Retention),
		durationKnob("access", &p.Access), durationKnob("rebuild", &p.Rebuild), releaseKnob("from_version", &p.Upgrade.From),
		numberKnob("readdress", &p.Readdress), durationKnob("discover", &p.Discover),
		durationKnob("free_space", &p.FreeSpace), durationKnob("replace", &p.Replace),
		numberKnob("wrong_store", &p.WrongStore),
		durationKnob("install", &p.Upgrade.Install), durationKnob("finalize", &p.Upgrade.Finalize),
		numberKnob("interrupt", &p.Upgrade.Interrupt)}
}

// choiceKnobs are the sites of core/choice, with one in how many takes the rare way.
func (o *Options) choiceKnobs() (knobs []Knob) {
	for _, site := range slices.Sorted(maps.Keys(choice.Sites())) {
		knobs = append(knobs, Knob{string(site), func() string { return uitoa(o.Choices[site]) }, func(s string) error {
			n, err := strconv.ParseUint(s, 10, 64)
			switch {
			case err != nil:
				return fmt.Errorf("%q is not a number", s)
			case n == 0:
				delete(o.Choices, site)
			case o.Choices == nil:
				o.Choices = Choices{site: n}
			default:
				o.Choices[site] = n
			}
			return nil
		}})
	}
	return knobs
}

// Calm is a run of three nodes in which nothing happens by chance and nobody does
// anything: what a scenario's swarm is without its other commands.
func Calm(seed uint64) Options {
	ms := time.Millisecond
	o := Options{Seed: seed, Nodes: 3, Coordinators: 1, Planned: true, Safety: 40 * time.Second, Liveness: time.Minute,
		Network: NetworkOptions{MinDelay: ms, MaxDelay: ms, ClientMinDelay: ms / 2, ClientMaxDelay: ms / 2},
		Disk:    DiskOptions{MinSync: ms, MaxSync: ms, MinWrite: ms / 10, MaxWrite: ms / 10},
		Load:    LoadOptions{Operations: 2000, Keys: 1, Payload: 16, Session: 5 * time.Second},
	}
	o.Limits.FreeLow, o.Limits.FreeHigh = 1, 2
	return o
}

// Scenario is the options as the commands of a scenario, a line each.
func (o *Options) Scenario() []string {
	calm := Calm(o.Seed)
	w := words{"swarm"}
	w.named("seed", uitoa(o.Seed))
	w.named("nodes", strconv.Itoa(o.Nodes))
	w.named("coordinators", uitoa(uint64(o.Coordinators)))
	w.named("safety", o.Safety.String())
	w.named("liveness", o.Liveness.String())
	lines := []string{w.String()}
	for i := range o.Topics {
		lines = append(lines, o.Topics[i].command())
	}
	for i := range o.Work {
		lines = append(lines, o.Work[i].command())
	}
	with := calm.Knobs()
	for i, g := range o.Knobs() {
		w := words{g.Name}
		for j := range g.Knobs {
			if k := &g.Knobs[j]; k.Get() != with[i].Knobs[j].Get() {
				w.named(k.Name, k.Get())
			}
		}
		if len(w) > 1 {
			lines = append(lines, w.String())
		}
	}
	for i := range o.Strikes {
		lines = append(lines, o.Strikes[i].String())
	}
	return lines
}

func (t *TopicOptions) command() string {
	w := words{"topic", t.Name}
	w.named("partitions", uitoa(uint64(t.Partitions)))
	w.named("replicas", uitoa(uint64(t.Replicas)))
	if t.RetentionTime > 0 {
		w.named("retention", t.RetentionTime.String())
	}
	if t.RetentionBytes > 0 {
		w.named("bytes", uitoa(t.RetentionBytes))
	}
	return w.String()
}

// Clone is a copy that shares nothing that a change would reach.
func (o *Options) Clone() Options {
	c := *o
	c.Work = slices.Clone(o.Work)
	c.Topics, c.Strikes, c.Choices = slices.Clone(o.Topics), slices.Clone(o.Strikes), maps.Clone(o.Choices)
	return c
}

// Knobs are the names of all options that a swarm can set.
func Knobs() (names []string) {
	for _, g := range new(Options).Knobs() {
		for _, k := range g.Knobs {
			names = append(names, k.Name)
		}
	}
	return names
}

func uitoa(n uint64) string { return strconv.FormatUint(n, 10) }

func (o *Options) objectKnobs() []Knob {
	b, l := &o.Objects, &o.Limits
	return []Knob{durationKnob("latency", &b.Latency), durationKnob("local_retention", &b.LocalRetention),
		durationKnob("outage", &b.Outage), durationKnob("outage_for", &b.OutageFor), numberKnob("slow", &b.Slow),
		numberKnob("fail", &b.Fail), numberKnob("corrupt", &b.Corrupt), numberKnob("stale", &b.Stale),
		numberKnob("interrupt", &b.Interrupt), durationKnob("backup_every", &o.Timing.BackupEvery),
		numberKnob("page_entries", &l.ObjectPageEntries), numberKnob("block_bytes", &l.ObjectBlockBytes),
		numberKnob("cache_bytes", &l.ObjectCacheBytes), numberKnob("max_segments", &l.MaxSegments),
		durationKnob("disaster", &b.Disaster), durationKnob("copy_for", &b.CopyFor), numberKnob("lose", &b.Lose),
		numberKnob("follow_up", &b.FollowUp), durationKnob("restore_faults", &b.RestoreFaults)}
}
