//go:build integration

package live_test

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/tapedeck/tapedeck/internal/pubsub"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

var costScale = flag.Int("cost.scale", 8, "the cost test's lists have 1/N of their limits")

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
			n.checkCosts(t, n.grpcSender(fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())), rpcCases(sample, *costScale))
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
			n.checkCosts(t, n.sendKafka, kafkaCases(key, api.MaxVersion, *costScale))
		})
	}
}

func (n *costNode) checkCosts(t *testing.T, send sender, cases []costCase) {
	for _, c := range cases {
		for _, caller := range []string{"admin", "throttled", "denied", "unauthenticated"} {
			for _, sent := range []int{len(c.data), len(c.data) / 2, min(16, len(c.data)/2)} {
				began := time.Now()
				got := n.measure(func() int { return send(n.tokens[caller], c.data[:sent], sent == len(c.data)) })
				_ = admission.ListEntryBytes
				fmt.Printf("COST\t%s\t%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\n", t.Name()[28:], c.name, caller, len(c.data), sent, c.entries, got.response, got.allocated, got.largestStep, got.steps, time.Since(began).Milliseconds())
			}
		}
	}
}
