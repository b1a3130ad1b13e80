package engine

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

type harness struct {
	*testing.T
	Sample
	monitor *Monitor
	log     strings.Builder
}

// newHarness has a node that leads the only partition of each topic.
func newHarness(t *testing.T, topics int) *harness {
	h := &harness{T: t, Sample: Sample{Time: time.Unix(1, 0), Catalog: &CatalogCopy{}}}
	h.MetadataLeader = "n1"
	h.CaughtUp = true
	for i := range topics {
		h.Groups = append(h.Groups, core.GroupHealth{ID: model.GroupID(100 + i), Kind: model.GroupPartition,
			Topic: fmt.Sprint("t", i), Replica: 1, Leading: true, HasLeader: true, Required: true})
	}
	h.monitor = NewMonitor(slog.New(slog.NewTextHandler(&h.log, nil)), h.Time)
	return h
}

// run observes one sample per second and returns the log.
func (h *harness) run(seconds int) string {
	h.log.Reset()
	for range seconds {
		h.Time = h.Time.Add(time.Second)
		h.monitor.Observe(h.Sample)
	}
	return h.log.String()
}

// scrape returns the values by metric name and label values, separated by spaces.
func (h *harness) scrape() map[string]float64 {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(Collector(h.monitor.Collect))
	families, err := registry.Gather()
	if err != nil {
		h.Fatal(err)
	}
	series := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			key := strings.TrimPrefix(family.GetName(), "tapedeck_")
			for _, label := range m.GetLabel() {
				key += " " + label.GetValue()
			}
			series[key] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	return series
}

func TestSeriesAreBoundedAndComplete(t *testing.T) {
	h := newHarness(t, 2000)
	var previous map[string]float64
	for range 4 {
		for i := range h.Groups {
			h.Groups[i].PublishedBytes += 10
			h.Groups[i].LocalBytes = uint64(i)
		}
		h.Groups[1500].PublishedBytes += 990
		h.run(10)
		series, increase, size := h.scrape(), 0.0, 0.0
		for key, value := range series {
			if strings.HasPrefix(key, "topic_published_bytes_total") {
				increase += value - previous[key]
			} else if strings.HasPrefix(key, "topic_local_bytes") {
				size += value
			}
		}
		// In the first window, the topic that t1500 replaces takes its last increment with it.
		if len(series) > 440 || size != 1999*1000 || previous != nil && increase != 20990 {
			t.Fatalf("%d series, %v bytes stored, %v published", len(series), size, increase)
		}
		previous = series
	}
	for key, want := range map[string]float64{"topic_published_bytes_total t1500": 3000,
		"hot_partition_bytes_per_second 0 t1500": 100, "topic_local_bytes t1999": 1999} {
		if previous[key] != want {
			t.Errorf("%s = %v, want %v", key, previous[key], want)
		}
	}
	h.Groups = nil
	h.run(10)
	if series := h.scrape(); len(series) > 23 || h.monitor.traffic.named != 0 {
		t.Errorf("deleted topics remain: %v", series)
	}
}

func TestCountersSurviveReplacedReplica(t *testing.T) {
	h := newHarness(t, 1)
	g := &h.Groups[0]
	g.PublishedMessages, g.Elections = 50, 3
	h.run(1)
	g.Replica, g.PublishedMessages, g.Elections = 2, 5, 1
	h.run(1)
	if s := h.scrape(); s["topic_published_messages_total t0"] != 55 || s["elections_total partition"] != 4 {
		t.Error(s)
	}
}

func TestLog(t *testing.T) {
	h := newHarness(t, 2000)
	expect := func(seconds, lines int, parts ...string) {
		t.Helper()
		log := h.run(seconds)
		ok := strings.Count(log, "\n") == lines
		for _, part := range parts {
			ok = ok && strings.Contains(log, part)
		}
		if !ok {
			t.Fatalf("want %d lines with %q, got:\n%s", lines, parts, log)
		}
	}
	expect(3, 3, `INFO msg="leadership gained" count=2000 examples=t0/0,t1/0,t2/0,t3/0,t4/0`+"\n")
	h.Peers, h.Groups[7].Leaderless = []core.PeerHealth{{ID: "n2"}}, true
	expect(4, 0)
	expect(20, 2, `WARN msg="peer is unreachable" peer=n2`, `ERROR msg="raft groups have no leader" count=1 examples=t7/0`)
	h.Peers[0].Up = true
	expect(2, 1, `INFO msg="peer is reachable again"`)

	h.Catalog = &CatalogCopy{topics: map[objectKey]topicState{}, nodes: map[objectKey]nodeState{{name: "n4"}: {}}}
	for _, g := range h.Groups {
		h.Catalog.topics[objectKey{name: g.Topic}] = topicState{}
	}
	expect(2, maxChangeLines+2, `"node joined" name=n4`, `"more topics changed" count=1980`)
	h.Catalog = &CatalogCopy{topics: h.Catalog.topics,
		nodes: map[objectKey]nodeState{{name: "n4"}: {Node: model.Node{Draining: true}}}}
	expect(2, 1, `"node updated" name=n4 changes="Draining: false -> true"`)
}

func TestRetentionUsed(t *testing.T) {
	now := time.Unix(1e9, 0)
	partitions := []call.SubscriptionPartition{{}, {LogStart: 100, HighWatermark: 200, Lag: 50, Bytes: 1500,
		OldestTime: model.Wall(now.Add(-42 * time.Hour).UnixNano())}}
	for want, topic := range map[float64]model.TopicSettings{
		0: {RetentionTime: model.RetentionForever}, 0.25: {},
		0.75: {RetentionBytes: 1000}, 2: {RetentionTime: 21 * time.Hour, RetentionBytes: 1000},
	} {
		if got := RetentionUsed(topic, partitions, now); got != want {
			t.Errorf("%+v: got %v, want %v", topic, got, want)
		}
	}
}

func TestLocalBytesIncludeHiddenTopics(t *testing.T) {
	h := newHarness(t, 3)
	for i, name := range []string{"t", "t:compacted", "t:scheduled"} {
		h.Groups[i].Topic, h.Groups[i].LocalBytes = name, 10
	}
	if sizes := largestTopics(h.Groups); len(sizes) != 1 || sizes["t"] != 30 {
		t.Errorf("sizes: %v", sizes)
	}
}
