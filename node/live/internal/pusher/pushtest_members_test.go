package pusher_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/metadata"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/internal/release"
)

// expectMember checks the client of the member whose name has a prefix.
func (in *incident) expectMember(prefix, host, version string) {
	in.t.Helper()
	members := in.call(&call.GetSubscription{Subscription: in.ref}).(*call.GetSubscriptionResult).Description.Members
	for _, m := range members {
		gotHost, _, _ := strings.Cut(m.Client.Address, ":")
		if strings.HasPrefix(string(m.ID), prefix) && gotHost == host && strings.HasPrefix(m.Client.Version, version) {
			return
		}
	}
	in.t.Errorf("no member %s has the host %q and the version %q: %+v", prefix, host, version, members)
}

func TestMembersShowTheirClients(t *testing.T) {
	inVirtualTime(t, func(in *incident) {
		const host, library = "127.0.0.1", "gl-python/3.12.1 grpc/1.60.0 gccl/2.19.0"
		in.createWithPubSub(nil)
		time.Sleep(time.Minute) // the worker only peeks by now
		in.expectMember("push-n1", "", "tapedeck-push/"+release.Number)

		pull := &pubsubpb.PullRequest{Subscription: googleSubscription, MaxMessages: 1}
		must(in.subscriber.Pull(in.t.Context(), pull))
		in.expectMember("pubsub-pull", host, "grpc-go/")
		ctx := metadata.AppendToOutgoingContext(in.t.Context(), "x-goog-api-client", library)
		must(in.subscriber.Pull(ctx, pull))
		in.expectMember("pubsub-pull", host, library)

		url := "http://" + nodeAddress + "/v1/" + googleSubscription + ":pull"
		req := must(http.NewRequest(http.MethodPost, url, strings.NewReader(`{"maxMessages":1}`)))
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("X-Goog-Api-Client", "gl-node/20.19.0 rest/4.0.0")
		resp, err := in.rest.Do(req)
		if err != nil {
			in.t.Fatal(err)
		}
		_ = resp.Body.Close()
		in.expectMember("pubsub-pull", host, "gl-node/20.19.0 rest/4.0.0")

		first := &pubsubpb.StreamingPullRequest{Subscription: googleSubscription, StreamAckDeadlineSeconds: 10}
		if err := must(in.subscriber.StreamingPull(ctx)).Send(first); err != nil {
			in.t.Fatal(err)
		}
		time.Sleep(time.Second)
		in.expectMember("pubsub-stream", host, library)
	})
}
