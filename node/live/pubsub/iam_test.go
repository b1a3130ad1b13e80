package pubsub

import (
	"strings"
	"testing"

	"cloud.google.com/go/iam/apiv1/iampb"
	"google.golang.org/grpc/codes"
)

func TestIamPermissionsFollowTheRules(t *testing.T) {
	t.Parallel()
	n := startSecured(t)
	n.admin.want("PUT snapshots/monday", `{"subscription":"`+billing+`"}`, 200, "")
	const verbs = "get publish consume seek attachSubscription update delete setIamPolicy invented"
	test := func(principal, resource string) (string, error) {
		kind, _, _ := strings.Cut(resource, "/")
		req := &iampb.TestIamPermissionsRequest{Resource: "projects/shop/" + resource}
		for verb := range strings.FieldsSeq(verbs) {
			req.Permissions = append(req.Permissions, "pubsub."+kind+"."+verb)
		}
		res, err := iampb.NewIAMPolicyClient(n.grpc.conn).TestIamPermissions(n.context(principal), req)
		return strings.ReplaceAll(strings.Join(res.GetPermissions(), " "), "pubsub."+kind+".", ""), err
	}
	want := func(principal, resource, want string) {
		t.Helper()
		if got, err := test(principal, resource); got != want || err != nil {
			t.Errorf("%s on %s: got %q, %v; want %q", principal, resource, got, err, want)
		}
	}
	for resource, granted := range map[string][3]string{
		"topics/orders":         {"get publish", "get", "get attachSubscription update delete"},
		"subscriptions/billing": {"", "get consume", "get update delete"},
		"snapshots/monday":      {"", "get seek", "get seek update delete"},
		"topics/missing":        {},
		"subscriptions/missing": {},
	} {
		for i, principal := range []string{"publish", "consume", "manage"} {
			want(principal, resource, granted[i])
		}
		want("other", resource, "")
	}
	n.changeRule("grant", "other", "manage", "shop.orders/shop.own")
	want("other", "topics/orders", "get attachSubscription")
	_, err := test("anonymous", "topics/orders")
	wantError(t, err, codes.Unauthenticated, "")
}

func TestIamPermissionsWithoutAuthentication(t *testing.T) {
	t.Parallel()
	cluster, _ := startCluster(t, 1)
	c := newRESTClient(t, cluster.Addresses()[0])
	c.createOrders()
	const route = "POST topics/orders:testIamPermissions"
	c.want(route, `{"permissions":["pubsub.topics.publish","pubsub.subscriptions.get"]}`,
		200, `^\{"permissions":\["pubsub.topics.publish"\]\}$`)
	c.want(route, `{"permissions":["pubsub.topics.*"]}`, 400, "wildcard")
	c.want("POST things/orders:testIamPermissions", `{}`, 400, "resource")
}
