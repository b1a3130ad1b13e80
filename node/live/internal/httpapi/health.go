package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

// healthSchema has the messages of gRPC's health service. The generated ones of package grpc would change the
// status in JSON, where releases have always had the prefix SERVING_STATUS_.
const healthSchema = `name: "health.proto" package: "grpc.health.v1" syntax: "proto3"
message_type {
  name: "HealthCheckRequest"
  field { name: "service" number: 1 type: TYPE_STRING }
}
message_type {
  name: "HealthCheckResponse"
  field { name: "status" number: 1 type: TYPE_ENUM type_name: "ServingStatus" }
  enum_type {
    name: "ServingStatus"
    value { name: "SERVING_STATUS_UNSPECIFIED" number: 0 }
    value { name: "SERVING_STATUS_SERVING" number: 1 }
    value { name: "SERVING_STATUS_NOT_SERVING" number: 2 }
  }
}`

const statusServing, statusNotServing protoreflect.EnumNumber = 1, 2

// healthHandler serves the gRPC health service with a size limit and the body timeout.
func (s *Server) healthHandler() (pattern string, h http.Handler) {
	pattern = "/" + admission.HealthService + "/"
	messages := healthMessages()
	check := health{s, messages.ByName("HealthCheckRequest"), messages.ByName("HealthCheckResponse")}.check
	watch := func(context.Context, connect.Spec, connect.ServerStream) error {
		return connect.NewError(connect.CodeUnimplemented, "watching health state is not supported")
	}
	checkSpec := connect.Spec{StreamType: connect.StreamTypeUnary, Procedure: pattern + "Check"}
	watchSpec := connect.Spec{StreamType: connect.StreamTypeServer, Procedure: pattern + "Watch"}
	server := connect.NewServer()
	server.Register(connect.Method{Spec: checkSpec, Handler: check}, connect.Method{Spec: watchSpec, Handler: watch})
	mux := http.NewServeMux()
	connecthttp.Mount(mux, server, connecthttp.WithReadMaxBytes(maxAuxiliaryBytes))
	// Without MaxBytesHandler, the library reads an oversized body to its end.
	return pattern, http.MaxBytesHandler(s.control.LimitBodies(mux), maxAuxiliaryBytes)
}

func healthMessages() protoreflect.MessageDescriptors {
	var schema descriptorpb.FileDescriptorProto
	if err := prototext.Unmarshal([]byte(healthSchema), &schema); err != nil {
		panic(err)
	}
	file, err := protodesc.NewFile(&schema, nil)
	if err != nil {
		panic(err)
	}
	return file.Messages()
}

// health answers gRPC's health checks.
type health struct {
	*Server
	request, response protoreflect.MessageDescriptor
}

func (n health) check(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
	req := dynamicpb.NewMessage(n.request)
	if err := stream.Receive(req); err != nil {
		return err
	}
	service := req.Get(n.request.Fields().ByName("service")).String()
	if service != "" && !slices.Contains(services.Names, service) {
		return connect.NewError(connect.CodeNotFound, "unknown service "+service)
	}
	status := statusNotServing
	if n.serving(ctx) {
		status = statusServing
	}
	resp := dynamicpb.NewMessage(n.response)
	resp.Set(n.response.Fields().ByName("status"), protoreflect.ValueOfEnum(status))
	return stream.Send(resp)
}

// healthPatience is how long a node may take to say that it serves. Clients that ask
// whether it hangs wait for longer, so that one that is only slow is heard.
const healthPatience = time.Second

// serving says whether this node knows at the moment who leads the cluster: cut off
// from most others it would refuse what it is asked. With a disk that hangs it knows
// nothing new.
func (s *Server) serving(ctx context.Context) bool {
	select {
	case <-s.engine.Ready():
	default:
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, healthPatience)
	defer cancel()
	result, _ := s.guard.Ask(ctx, &call.GetCluster{Group: model.MetaGroup}, 0)
	r, ok := result.(*call.GetClusterResult)
	return ok && engine.Serves(r) && !r.DiskHangs && !s.engine.Stopping()
}

func (s *Server) healthz(w http.ResponseWriter, r *http.Request) {
	if !s.serving(r.Context()) {
		http.Error(w, "not serving: this node knows no metadata leader, its disk has stalled, or it is stopping",
			http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// livez fails only if a restart can help. It does not depend on other nodes.
func (s *Server) livez(w http.ResponseWriter, _ *http.Request) {
	if s.engine.Failure() != nil || !s.engine.Stopping() && s.metrics.Stuck() {
		http.Error(w, "not live: this node has stopped processing events", http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// readyz also waits for the replicas, so that a rolling restart does not stop the next node too early.
// Nor may it take the object store from another node.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	if !s.metrics.CaughtUp() {
		http.Error(w, "not ready: this node is waiting for a quorum, or its replicas are catching up",
			http.StatusServiceUnavailable)
		return
	}
	if s.metrics.AwaitsStore() {
		http.Error(w, "not ready: this node has not found the cluster's object store; check its --object-store and its log",
			http.StatusServiceUnavailable)
		return
	}
	s.healthz(w, r)
}

// maxAuxiliaryBytes bounds a health check or reflection request.
const maxAuxiliaryBytes = 4 << 10
