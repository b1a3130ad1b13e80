//go:build integration

package live_test

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
	"github.com/tapedeck/tapedeck/node/live/pubsub"
)

var costScale = flag.Int("cost.scale", 32, "the cost test's lists have 1/N of their limits")

// servedMethods returns the RPCs of the native and the Pub/Sub API.
func servedMethods() (methods []protoreflect.MethodDescriptor) {
	for _, name := range services.Names {
		service := must(protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name)))
		all := service.(protoreflect.ServiceDescriptor).Methods()
		for i := range all.Len() {
			methods = append(methods, all.Get(i))
		}
	}
	for _, m := range (pubsub.Config{}).Adapter(live.Backend{}).Methods {
		methods = append(methods, m.Spec.Schema.(protoreflect.MethodDescriptor))
	}
	return methods
}

// TestIntegrationRequestCosts sends the requests of cost_generate_test.go for every type that a listener serves, as
// every kind of caller, both whole and cut off. It counts what the node allocates, in all and in its largest step.
func TestIntegrationRequestCosts(t *testing.T) {
	n := startCostNode(t)
	n.populate()
	// With one thread, another goroutine rarely runs during a step.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	for _, m := range servedMethods() {
		t.Run(string(m.FullName()), func(t *testing.T) {
			text, ok := rpcSamples[string(m.Parent().FullName())][string(m.Name())]
			if !ok {
				t.Fatal("rpcSamples has no request for this method")
			}
			sample := must(protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())).New().Interface()
			if err := protojson.Unmarshal([]byte(strings.ReplaceAll(text, "ACK_ID", n.ackID)), sample); err != nil {
				t.Fatal(err)
			}
			procedure := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
			cases := rpcCases(sample, *costScale)
			n.checkCosts(t, n.grpcSender(procedure, "application/grpc"), false, cases)
			n.checkOtherEncodings(t, m, procedure, sample, cases)
		})
	}
	conn := n.dial("")
	defer func() { _ = conn.Close() }()
	for _, api := range must(conn.Call(&kmsg.ApiVersionsRequest{})).(*kmsg.ApiVersionsResponse).ApiKeys {
		key := kmsg.Key(api.ApiKey)
		t.Run("kafka."+key.Name(), func(t *testing.T) {
			if kafkaSamples()[key] == nil {
				t.Fatal("kafkaSamples has no request for this API")
			}
			cases := kafkaCases(key, api.MaxVersion, *costScale)
			if version, ok := lastVersionWithNames[key]; ok {
				cases = append(cases, kafkaCases(key, version, *costScale)...)
			}
			n.checkCosts(t, n.sendKafka, true, cases)
		})
	}
}

// The limits of a request's cost are multiples of its weight: the bytes that it and its response are charged.
const (
	// allocationFactor allows for garbage. Most of it comes from the Kafka APIs that make a call for each entry.
	allocationFactor = 20
	stepFactor       = 2
	// An RPC that is refused or incomplete is not decoded, so its entries do not count.
	undecodedFactor = 8
	// attempts are needed because background work can add to a measurement, although never subtract from it.
	attempts = 3
)

// slackBytes covers the node's background work, and the read of one batch for a smaller response.
// The largest batch that the test stores grows with its scale.
func slackBytes() int { return max(2<<20, model.MaxRequestBytes / *costScale) }

func (n *costNode) checkCosts(t *testing.T, send sender, isKafka bool, cases []costCase) {
	for _, c := range cases {
		for _, caller := range []string{"admin", "throttled", "denied", "unauthenticated"} {
			// A throttled Produce request waits for a second, so only one shape of each list is worth that.
			waits := caller == "throttled" && strings.HasSuffix(t.Name(), "kafka.Produce")
			if waits && !strings.HasSuffix(c.name, "repeated") {
				continue
			}
			lengths := []int{len(c.data), len(c.data) / 2}
			if caller == "admin" && len(c.data) > slackBytes()/undecodedFactor {
				lengths = append(lengths, 16) // only the announced size
			}
			for _, sent := range lengths {
				complete := sent == len(c.data)
				// Kafka reports a denial for each entry, so it must decode them.
				decoded := complete && caller != "unauthenticated" && (caller != "denied" || isKafka)
				var excess string
				for range attempts {
					got := n.measure(func() int { return send(n.tokens[caller], c.data[:sent], complete) })
					if excess = got.excess(sent, c.entries, decoded); excess == "" {
						break
					}
				}
				if excess != "" {
					t.Errorf("%s, %d of %d bytes, as %s: %s", c.name, sent, len(c.data), caller, excess)
				}
			}
		}
	}
}

// excess describes the limit that a cost exceeds, if any.
func (c cost) excess(sent, entries int, decoded bool) string {
	weight, factor := sent+c.response, undecodedFactor
	if decoded {
		weight, factor = weight+entries*admission.ListEntryBytes, allocationFactor
	}
	switch {
	case c.allocated > factor*weight+slackBytes():
		return fmt.Sprintf("allocated %d bytes for a weight of %d", c.allocated, weight)
	case c.largestStep > stepFactor*weight+slackBytes():
		return fmt.Sprintf("one step allocated %d bytes for a weight of %d", c.largestStep, weight)
	}
	return ""
}
