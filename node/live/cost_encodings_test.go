//go:build integration

package live_test

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// usualEncodedMethods have the largest requests and responses. The other encodings share their decoders with all
// methods, so only the test at full size sends them for the rest.
var usualEncodedMethods = []protoreflect.Name{"Publish", "Fetch", "Ack", "Acknowledge", "UpdateTopic"}

// checkOtherEncodings sends a method's cases as gRPC-Web and Connect JSON, and to its plain or Pub/Sub REST route.
func (n *costNode) checkOtherEncodings(t *testing.T, m protoreflect.MethodDescriptor, procedure string,
	sample proto.Message, cases []costCase) {
	if *costScale > 1 && !slices.Contains(usualEncodedMethods, m.Name()) {
		return
	}
	t.Run("gRPC-Web", func(t *testing.T) {
		n.checkCosts(t, n.grpcSender(procedure, "application/grpc-web"), false, cases)
	})
	if m.IsStreamingClient() || m.IsStreamingServer() {
		return
	}
	texts := jsonCases(sample, cases)
	t.Run("JSON", func(t *testing.T) { n.checkCosts(t, n.jsonSender(http.MethodPost, procedure), false, texts) })
	if verb, path := routeOf(m, sample); path != "" {
		t.Run("route", func(t *testing.T) { n.checkCosts(t, n.jsonSender(verb, path), false, texts) })
	}
}

// jsonCases converts the cases that JSON can express.
func jsonCases(sample proto.Message, cases []costCase) (texts []costCase) {
	const frameHeaderBytes = 5
	for _, c := range cases {
		m := sample.ProtoReflect().New().Interface()
		must(0, proto.Unmarshal(c.data[frameHeaderBytes:], m))
		if text, err := protojson.Marshal(m); err == nil {
			texts = append(texts, costCase{c.name, text, c.entries})
		}
	}
	return texts
}

var routeVariable = regexp.MustCompile(`\{([\w.]+)[^}]*\}`)

// routeOf returns the route for a sample, if its method has one with a body.
func routeOf(m protoreflect.MethodDescriptor, sample proto.Message) (verb, path string) {
	rule, _ := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule)
	switch {
	case rule.GetBody() != "*":
		return "", ""
	case rule.GetPut() != "":
		verb = http.MethodPut
	case rule.GetPatch() != "":
		verb = http.MethodPatch
	default:
		verb = http.MethodPost
	}
	template := cmp.Or(rule.GetPut(), rule.GetPatch(), rule.GetPost())
	return verb, routeVariable.ReplaceAllStringFunc(template, func(variable string) string {
		value := protoreflect.ValueOf(sample.ProtoReflect())
		for name := range strings.SplitSeq(routeVariable.FindStringSubmatch(variable)[1], ".") {
			value = value.Message().Get(value.Message().Descriptor().Fields().ByTextName(name))
		}
		return cmp.Or(value.String(), "x")
	})
}

// jsonSender fails the body of an incomplete request, because JSON does not announce its size.
func (n *costNode) jsonSender(verb, path string) sender {
	return func(token string, data []byte, complete bool) int {
		req := must(http.NewRequestWithContext(n.t.Context(), verb, n.URL()+path, bytes.NewReader(data)))
		if !complete {
			req.ContentLength *= 2
		}
		req.Header.Set("Content-Type", "application/json")
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		res, err := n.client.Do(req)
		if err != nil {
			if complete {
				panic(err)
			}
			return 0
		}
		defer func() { _ = res.Body.Close() }()
		size, _ := io.Copy(io.Discard, res.Body)
		return int(size)
	}
}
