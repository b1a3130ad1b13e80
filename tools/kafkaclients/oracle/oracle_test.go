//go:build integration

package oracle

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
	"github.com/tapedeck/tapedeck/internal/testkit/realkafka"
)

var (
	sequences = flag.Int("sequences", 0, "number of random sequences; 0 runs a fixed sample")
	survey    = flag.Bool("survey", false, "report an example of each unlisted difference, instead of shrinking the first")
	kafkaAt   = flag.String("kafka", "", "address of a Kafka with kafkaSettings to use, instead of starting one")
)

const (
	sampleSequences = 100
	workers         = 10 // they mostly wait for the brokers
	// sequencesPerConsumerSequence sets the number of further sequences, which use the consumer protocol.
	sequencesPerConsumerSequence = 20
	// sequencesPerShareSequence does the same for share groups.
	sequencesPerShareSequence = 10
)

// kafkaSettings turn off what Kafka does in the background, and make it clean up after a sequence at once.
var kafkaSettings = []string{"auto.create.topics.enable=false", "log.retention.check.interval.ms=2000000000",
	"log.cleaner.backoff.ms=2000000000", "log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=0",
	"log.index.size.max.bytes=4096", "controller.quorum.append.linger.ms=0",
	"group.consumer.assignment.interval.ms=0", "group.consumer.assignor.offload.enable=false",
	"group.share.assignment.interval.ms=0", "group.share.assignor.offload.enable=false"}

// pair is the two brokers, and what the sequences have found out about them.
type pair struct {
	kafka, tapedeck string
	apis            []kmsg.ApiVersionsResponseApiKey            // of the general sequences
	versions        map[kmsg.Key]kmsg.ApiVersionsResponseApiKey // that both serve
	configs         map[string]string                           // Kafka's topic keys, with their defaults
	started         atomic.Int64

	mu       sync.Mutex
	requests map[string]int // by API and version
	listed   map[string]int // by subject
	unlisted map[string]string
}

func startPair(t *testing.T) *pair {
	stage := harness.New("../../../bin/tapedeck", t.TempDir(), rand.Uint64())
	t.Cleanup(stage.Close)
	p := &pair{kafka: *kafkaAt, tapedeck: must(ports.Reserve(1))[0],
		requests: map[string]int{}, listed: map[string]int{}, unlisted: map[string]string{}}
	cluster := must(stage.NewCluster(1, "--kafka-listen", p.tapedeck))
	if err := errors.Join(cluster.Start(t.Context()), cluster.Dead()); err != nil {
		t.Fatal(err)
	}
	if p.kafka == "" {
		p.kafka = realkafka.Start(t, kafkaSettings...)
	}
	return p
}

func TestIntegrationOracle(t *testing.T) {
	p := startPair(t)
	p.setAPIs(commonVersions(t, p))
	p.configs = topicDefaults(p.kafka)
	count, parallel, seed := *sequences, workers, rand.Uint64()
	if count == 0 {
		count, parallel, seed = sampleSequences, 1, 1
	}
	if flag.Lookup("rapid.seed").Value.String() == "0" {
		_ = flag.Set("rapid.seed", strconv.FormatUint(seed, 10))
	}
	seedText := flag.Lookup("rapid.seed").Value.String()
	t.Logf("-rapid.seed %s", seedText)
	_ = flag.Set("rapid.nofailfile", "true")
	p.compare(t, "general", count, parallel, (*sequence).run)
	p.compareConsumers(t, max(1, count/sequencesPerConsumerSequence), must(strconv.ParseUint(seedText, 10, 64)))
	p.compare(t, "share", max(1, count/sequencesPerShareSequence), parallel, (*sequence).runShare)
	p.report(t)
}

// compare runs sequences of one kind.
func (p *pair) compare(t *testing.T, kind string, count, parallel int, runSequence func(*sequence)) {
	_ = flag.Set("rapid.checks", strconv.Itoa((count+parallel-1)/parallel))
	run := rand.Uint32() // so that a Kafka that was used before has no names in common
	var running sync.WaitGroup
	for worker := range parallel {
		running.Go(func() {
			t.Run(fmt.Sprint(kind, " ", worker), func(t *testing.T) {
				rapid.Check(t, func(t *rapid.T) {
					s := newSequence(t, p, worker, fmt.Sprintf("s%08x-%06d-", run, p.started.Add(1)))
					defer s.cleanUp()
					runSequence(s)
				})
			})
		})
	}
	running.Wait()
}

func (p *pair) report(t *testing.T) {
	total := 0
	for _, n := range p.requests {
		total += n
	}
	t.Logf("%d sequences, %d requests in %d versions", p.started.Load(), total, len(p.requests))
	for _, subject := range slices.Sorted(maps.Keys(p.listed)) {
		t.Logf("%7d  %s", p.listed[subject], subject)
	}
	for _, key := range slices.Sorted(maps.Keys(p.unlisted)) {
		t.Errorf("%s\n%s", key, p.unlisted[key])
	}
	const enoughForAll = 10_000
	if *sequences < enoughForAll || t.Failed() {
		return
	}
	for _, d := range differences {
		if p.listed[d.subject] == 0 && !d.isRare {
			t.Errorf("the difference %q did not occur; remove it from the list and the manual", d.subject)
		}
	}
	for key, api := range p.versions {
		if key == kmsg.ConsumerGroupHeartbeat { // compareConsumers does not count its requests
			continue
		}
		for version := api.MinVersion; version <= api.MaxVersion; version++ {
			if name := versionName(api.ApiKey, version); p.requests[name] == 0 {
				t.Errorf("%s was never sent", name)
			}
		}
	}
}

func versionName(key, version int16) string {
	return fmt.Sprintf("%s %d", kmsg.NameForKey(key), version)
}

func advertised(address string) []kmsg.ApiVersionsResponseApiKey {
	c := &client{address: address}
	defer c.close()
	return c.call(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys
}

// commonVersions also checks that each of Tapedeck's highest versions is Kafka's.
func commonVersions(t *testing.T, p *pair) []kmsg.ApiVersionsResponseApiKey {
	theirs, ours := advertised(p.kafka), advertised(p.tapedeck)
	checkManualVersions(t, ours)
	for i, api := range ours {
		at := slices.IndexFunc(theirs, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == api.ApiKey })
		if at < 0 {
			t.Fatalf("Kafka does not have %s", kmsg.NameForKey(api.ApiKey))
		}
		if theirs[at].MaxVersion != api.MaxVersion {
			t.Errorf("Tapedeck has %s, and Kafka version %d", versionName(api.ApiKey, api.MaxVersion), theirs[at].MaxVersion)
		}
		ours[i].MinVersion = max(api.MinVersion, theirs[at].MinVersion)
		if api.ApiKey == kmsg.Produce.Int16() {
			ours[i].MinVersion = 3 // both advertise the lower ones only for librdkafka
		}
	}
	return ours
}

// setAPIs leaves the requests that have sequences of their own out of the general ones.
func (p *pair) setAPIs(common []kmsg.ApiVersionsResponseApiKey) {
	p.versions = map[kmsg.Key]kmsg.ApiVersionsResponseApiKey{}
	for _, api := range common {
		key := kmsg.Key(api.ApiKey)
		p.versions[key] = api
		if key != kmsg.ConsumerGroupHeartbeat && !slices.Contains(shareAPIs, key) {
			p.apis = append(p.apis, api)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
