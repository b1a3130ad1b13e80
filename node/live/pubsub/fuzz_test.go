package pubsub

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
)

// An accepted topic name has a route and a valid native name, and resumes a list as a page token.
func FuzzName(f *testing.F) {
	var routes restRoutes
	for _, d := range methodsOf(pubsubpb.File_google_pubsub_v1_pubsub_proto) {
		routes.add(connect.Spec{}, d)
	}
	for _, name := range []string{"projects/shop/topics/orders", "projects/_/topics/a.b", "bABh", // the token after "a"
		"projects/_/topics/U", "projects/example.com:Shop/topics/A~+%" + strings.Repeat("x", maxNativeID)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		list := func(token string, items ...string) ([]string, string, error) {
			req := &pubsubpb.ListTopicsRequest{PageSize: 1, PageToken: token}
			return page(req, "l", items, func(s *string) string { return *s })
		}
		if got, _, _ := list(name, "a", "b", "c"); len(got) > 1 {
			t.Errorf("a page of size 1 is %q", got)
		}
		route, _ := routes.match(&http.Request{Method: http.MethodPost, URL: &url.URL{Path: "/v1/" + name + ":publish"}})
		native, err := nativeTopic("topic", name)
		if err != nil {
			return
		}
		again, _ := nativeTopic("topic", topicName(native, ""))
		validate := model.ValidateName // a mapped name must be valid at every cluster version
		if strings.HasPrefix(name, nativeTopicPrefix) {
			validate = model.ValidateTopicName
		}
		if err := validate("topic", native); err != nil || again != native || route.Value != name {
			t.Errorf("%q maps to %q, then to %q, and is routed as %q: %v", name, native, again, route.Value, err)
		}
		_, token, _ := list("", name, name+"a")
		if got, _, err := list(token, name, name+"a"); !slices.Equal(got, []string{name + "a"}) {
			t.Errorf("the page after %q is %q: %v", name, got, err)
		}
	})
}
