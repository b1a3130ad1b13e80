package apply

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// handler responds to a request, and may pass it on to the node.
type handler func(w http.ResponseWriter, r *http.Request, node http.Handler)

// through returns a user of a node without authentication, whose requests for one procedure go to a handler.
func through(t *testing.T, procedure string, handle handler) user {
	address := livetest.StartWith(t, 1, livetest.Options{}).Addresses()[0]
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == procedure {
			handle(w, r, node)
		} else {
			node.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	cl, err := client.New(client.Config{Addresses: []string{server.URL}, NoDirect: true, HTTP: server.Client()})
	must(t, err)
	t.Cleanup(cl.Close)
	return user{Client: cl, t: t}
}

func TestAStalePlanIsRefused(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	const before = "topics: [{name: a, replicas: 1, retention: 1h}, {name: b, replicas: 1}]\nsubscriptions: [{name: a/s}]"
	const after = "topics: [{name: a, replicas: 1, retention: 2h}]\nsubscriptions: []"
	for name, meanwhile := range map[string]func(){
		"retention": func() { admin.apply("topics: [{name: a, replicas: 1, retention: forever}]") },
		"topic": func() {
			admin.apply("topics: []", "b*")
			admin.apply(before)
		},
		"subscription": func() {
			admin.apply("subscriptions: []", "a*")
			admin.apply(before)
		},
	} {
		admin.apply(before)
		plan, err := admin.plan(after, "*")
		must(t, err)
		must(t, plan.Recheck(t.Context(), admin.Client))
		meanwhile()
		if err := plan.Recheck(t.Context(), admin.Client); err == nil || !strings.Contains(err.Error(), "has changed") {
			t.Errorf("after a change of the %s: %v", name, err)
		}
	}
}

func TestAPlanIsStaleIfATopicThatItRefersToIsReplaced(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	const before = "topics: [{name: a, replicas: 1}, {name: dead, replicas: 1}]"
	admin.apply(before)
	for _, replaced := range []string{"a*", "dead*"} {
		plan, err := admin.plan(before + "\nsubscriptions: [{name: a/s, max-attempts: 2, dead-letter-topic: dead}]")
		must(t, err)
		admin.apply("topics: []", replaced)
		admin.apply(before)
		wantError(t, plan.Recheck(t.Context(), admin.Client), "has changed")
	}
}

func TestARefusedDeletionHasNoFalseAdvice(t *testing.T) {
	t.Parallel()
	admin := startCluster(t)
	admin.apply(`
topics: [{name: a.dead, replicas: 1}, {name: b, replicas: 1}]
subscriptions: [{name: b/s, max-attempts: 1, dead-letter-topic: a.dead}]
rules: [{principal: team, permissions: manage, resource: a.*}]`)
	team := admin.as("team")
	plan, err := team.plan("topics: []", "a.*")
	must(t, err)
	err = plan.Execute(t.Context(), team.Client, nil)
	wantError(t, err, "set another dead-letter topic first\n", "until that cause is removed")
	if _, getsHints := errors.AsType[*client.Error](err); getsHints || strings.Contains(err.Error(), "force") {
		t.Errorf("the error leads to advice about flags: %v", err)
	}
}

func TestALostResponseIsRepeated(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	admin := through(t, "GrantPermission", func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if requests.Add(1) == 1 {
			node.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		node.ServeHTTP(w, r)
	})
	wantText(t, admin.apply("rules: [{principal: p, permissions: monitor}]"), "create rule p monitor")
}

func TestChangesWithAnUnknownOutcomeAreCounted(t *testing.T) {
	errs := []error{&client.Error{Maybe: true}, &client.Error{Reason: client.ReasonNotSent}}
	plan := Plan{Changes: []*Change{{run: func(context.Context, *client.Client) ([]string, error) {
		err := errs[0]
		errs = errs[1:]
		return nil, err
	}}}}
	wantError(t, plan.Execute(t.Context(), nil, nil), "after 0 of 1 changes, and 1 more may have been made; repeat")
}

// respond returns a handler for through that always gives the same response.
func respond(t *testing.T, m proto.Message) handler {
	body, err := proto.Marshal(m)
	must(t, err)
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.Header().Set("Content-Type", "application/proto")
		_, _ = w.Write(body)
	}
}

func TestOmittedGroupsExplainADenial(t *testing.T) {
	t.Parallel()
	me := &tapedeckv1.WhoAmIResponse{AuthenticationEnabled: true, Principal: "oidc:x", GroupsOmitted: true}
	_, err := through(t, "WhoAmI", respond(t, me)).plan("topics: [{name: t}]")
	wantError(t, err, "has no permission on topic t", groupsOmittedText)
}
