package pubsub

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"connectrpc.com/connect/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// securedNode has TLS, a topic with a subscription, and a principal named after each permission.
// The principal "other" has all permissions, but on another project.
type securedNode struct {
	t            *testing.T
	address, log string
	grpc         testClient
	rest, admin  restClient
	tokens, ids  map[string]string // by principal
	routes       restRoutes
	called       map[protoreflect.Name]bool
}

func startSecured(t *testing.T) *securedNode {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	adminToken, tokenFile := strings.Repeat("admin", 8), filepath.Join(t.TempDir(), "token")
	check(os.WriteFile(tokenFile, []byte(adminToken), 0o600))
	log, err := os.Create(tokenFile + ".log")
	check(err)
	t.Cleanup(func() { _ = log.Close() })
	cluster := livetest.StartWith(t, 1, livetest.Options{TLS: true, Configure: func(cfg *live.Config) {
		cfg.Adapter, cfg.Log = Config{Partitions: 1}.Adapter, slog.New(slog.NewTextHandler(log, nil))
		cfg.Auth = &live.AuthConfig{AdminTokenFile: tokenFile}
	}})
	files, err := cluster.ClientTLS("")
	check(err)
	authority, err := os.ReadFile(files.CA)
	check(err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(authority)

	n := &securedNode{t: t, address: cluster.Addresses()[0], log: log.Name(), ids: map[string]string{},
		tokens: map[string]string{"invalid": "not-a-token"}, called: map[protoreflect.Name]bool{}}
	n.grpc = dial(t, n.address, grpc.WithTransportCredentials(credentials.NewTLS(trust)))
	n.rest = newRESTClient(t, n.address)
	n.rest.url, n.rest.client.Transport = "https://"+n.address, &http.Transport{TLSClientConfig: trust}
	n.admin = n.rest.with("Authorization", "Bearer "+adminToken)
	n.admin.createOrders()
	for _, name := range []string{"publish", "consume", "manage", "other"} {
		token := n.admin.want("POST /v1/tokens", `{"principal":"`+name+`"}`, 200, `"id":"(.*?)".*"secret":"(.*?)"`)
		if n.ids[name], n.tokens[name] = token[0], token[1]; name != "other" {
			n.changeRule("grant", name, name, "shop.*")
			n.changeRule("grant", "other", name, "other.*")
		}
	}
	for _, d := range methodsOf(pubsubpb.File_google_pubsub_v1_pubsub_proto) {
		n.routes.add(connect.Spec{Schema: d}, d)
	}
	return n
}

func (n *securedNode) changeRule(action, principal, permission, resource string) {
	n.admin.want("POST /v1/acl/"+action,
		fmt.Sprintf(`{"rule":{"principal":%q,"permission":"PERMISSION_%s","resource":%q}}`,
			principal, strings.ToUpper(permission), resource), 200, "")
}

func (n *securedNode) context(principal string) context.Context {
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	n.t.Cleanup(cancel)
	if token := n.tokens[principal]; token != "" {
		return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
	}
	return ctx
}

func (n *securedNode) callREST(principal, route, body string) (codes.Code, string) {
	c := n.rest
	if token := n.tokens[principal]; token != "" {
		c = c.with("Authorization", "Bearer "+token)
	}
	httpCode, text := c.do(route, body)
	var response struct{ Error struct{ Status codes.Code } }
	if json.Unmarshal([]byte(text), &response) != nil || (httpCode == 200) != (response.Error.Status == codes.OK) {
		n.t.Fatalf("%s: %d %s is not in Google's format", route, httpCode, text)
	}
	return response.Error.Status, text
}

// callGRPC sends the gRPC equivalent of a REST request.
func (n *securedNode) callGRPC(principal, route, body string) (codes.Code, string) {
	method, path, _ := strings.Cut(route, " ")
	r, _ := n.routes.match(httptest.NewRequest(method, "/v1/projects/shop/"+path, nil))
	d := r.Spec.Schema.(protoreflect.MethodDescriptor)
	request, response := dynamicpb.NewMessage(d.Input()), dynamicpb.NewMessage(d.Output())
	if err := protojson.Unmarshal([]byte(cmp.Or(body, "{}")), request); err != nil {
		n.t.Fatal(err)
	}
	if field := d.Input().Fields().ByTextName(r.Field); field != nil { // updates have their name in the body
		request.Set(field, protoreflect.ValueOf(r.Value))
	}
	n.called[d.Name()] = true
	procedure := fmt.Sprintf("/%s/%s", d.Parent().FullName(), d.Name())
	err := n.grpc.conn.Invoke(n.context(principal), procedure, request, response)
	return status.Code(err), fmt.Sprint(response, err)
}

type permissionRow struct{ route, body, allowed string }

// permissionRows restores the initial resources if each row succeeds.
func permissionRows(ackID string) []permissionRow {
	const anyRule, everyone = "publish consume manage", "publish consume manage other"
	update := func(kind string) string {
		return fmt.Sprintf(`{"%s":{"name":"projects/shop/%[1]ss/new","labels":{"a":"b"}},"updateMask":"labels"}`, kind)
	}
	return []permissionRow{
		{"PUT topics/new", "", "manage"},
		{"PUT subscriptions/new", subscriptionJSON, "manage"},
		{"PUT snapshots/new", `{"subscription":"` + billing + `"}`, "manage"},
		{"GET topics/new", "", anyRule},
		{"GET subscriptions/new", "", "consume manage"},
		{"GET snapshots/new", "", "consume manage"},
		{"GET topics", "", everyone},
		{"GET subscriptions", "", everyone},
		{"GET snapshots", "", everyone},
		{"GET topics/orders/subscriptions", "", anyRule},
		{"GET topics/orders/snapshots", "", anyRule},
		{"PATCH topics/new", update("topic"), "manage"},
		{"PATCH subscriptions/new", update("subscription"), "manage"},
		{"PATCH snapshots/new", update("snapshot"), "manage"},
		{"POST topics/new:publish", publishJSON, "publish"},
		{"POST subscriptions/new:pull", `{"maxMessages":1,"returnImmediately":true}`, "consume"},
		{"POST subscriptions/billing:modifyAckDeadline", `{"ackDeadlineSeconds":60,"ackIds":["` + ackID + `"]}`, "consume"},
		{"POST subscriptions/billing:acknowledge", `{"ackIds":["` + ackID + `"]}`, "consume"},
		{"POST subscriptions/new:modifyPushConfig", `{"pushConfig":{}}`, "consume manage"}, // changes nothing
		{"POST subscriptions/new:seek", `{"snapshot":"projects/shop/snapshots/new"}`, "manage"},
		{"DELETE snapshots/new", "", "manage"},
		{"DELETE subscriptions/new", "", "manage"},
		{"DELETE topics/new", "", "manage"},
	}
}

// callers has "manage" last, because its requests delete what the others need.
var callers = []string{"anonymous", "invalid", "other", "publish", "consume", "manage"}

func expectedCode(principal, allowed string) codes.Code {
	switch {
	case principal == "anonymous", principal == "invalid":
		return codes.Unauthenticated
	case slices.Contains(strings.Fields(allowed), principal):
		return codes.OK
	}
	return codes.PermissionDenied
}

func TestSecurityMatrix(t *testing.T) {
	t.Parallel()
	for name, send := range map[string]func(*securedNode, string, string, string) (codes.Code, string){
		"gRPC": (*securedNode).callGRPC, "REST": (*securedNode).callREST,
	} {
		t.Run(name, func(t *testing.T) {
			n := startSecured(t)
			n.admin.want("POST topics/orders:publish", publishJSON, 200, "")
			ackID := n.admin.want("POST subscriptions/billing:pull", `{"maxMessages":1}`, 200, `"ackId":"(.*?)"`)[0]
			for _, row := range permissionRows(ackID) {
				for _, principal := range callers {
					got, text := send(n, principal, row.route, row.body)
					leaked := principal == "other" && got == codes.OK && strings.Contains(text, "shop")
					if want := expectedCode(principal, row.allowed); got != want || leaked {
						t.Errorf("%s as %s: got %v %s; want %v", row.route, principal, got, text, want)
					}
				}
			}
			if name == "gRPC" && len(n.called) != len(n.routes)-1 { // all but DetachSubscription
				t.Errorf("the matrix covers %d of %d methods", len(n.called), len(n.routes))
			}
			n.checkAuditLog()

			n.admin.want("POST /v1/quotas", `{"quota":{"principal":"publish","publishBytesPerSecond":1}}`, 200, "")
			n.admin.want("POST /v1/quotas", `{"quota":{"principal":"consume","consumeBytesPerSecond":1}}`, 200, "")
			for _, row := range []permissionRow{
				{"POST topics/orders:publish", `{"messages":[{"data":"` + strings.Repeat("A", 1000) + `"}]}`, "publish"},
				{"POST subscriptions/billing:pull", `{"maxMessages":1}`, "consume"},
			} {
				first, _ := send(n, row.allowed, row.route, row.body)
				second, text := send(n, row.allowed, row.route, row.body)
				if first != codes.OK || second != codes.Unavailable || !strings.Contains(text, row.allowed+" quota") {
					t.Errorf("%s over its quota: %v, then %v %s", row.route, first, second, text)
				}
			}
		})
	}
}

func (n *securedNode) checkAuditLog() {
	log, err := os.ReadFile(n.log)
	for _, pattern := range []string{
		`event=change principal=manage .*CreateTopic.*shop\.new`, `event=change principal=manage .*Seek`,
		`event=denied principal=other .*shop\.new`, `event=unauthenticated`,
	} {
		if !regexp.MustCompile(pattern).Match(log) {
			n.t.Errorf("the audit log lacks %s (%v)", pattern, err)
		}
	}
	for principal, token := range n.tokens {
		if strings.Contains(string(log), token) {
			n.t.Errorf("the log contains the token of %s", principal)
		}
	}
}

func TestStreamSecurity(t *testing.T) {
	t.Parallel()
	n := startSecured(t)
	_, err := dial(t, n.address).openBilling(n.context("consume"))
	wantError(t, err, codes.FailedPrecondition, "requires TLS")
	newRESTClient(t, n.address).want("GET topics", "", 400, "requires TLS.*FAILED_PRECONDITION")

	for _, principal := range slices.DeleteFunc(slices.Clone(callers), func(s string) bool { return s == "consume" }) {
		stream, err := n.grpc.openBilling(n.context(principal))
		if err == nil { // the keepalive overtook the first pull
			_, err = stream.Recv()
		}
		wantError(t, err, expectedCode(principal, ""), "")
	}
	interrupt := func(revoke func()) error {
		stream, err := n.grpc.openBilling(n.context("consume"))
		if err != nil {
			t.Fatal(err)
		}
		revoke()
		_, err = stream.Recv()
		return err
	}
	wantError(t, interrupt(func() { n.changeRule("revoke", "consume", "consume", "shop.*") }), codes.PermissionDenied, "")
	n.changeRule("grant", "consume", "consume", "shop.*")
	wantError(t, interrupt(func() {
		n.admin.want("DELETE /v1/tokens/"+n.ids["consume"], "", 200, "")
		n.admin.want("POST topics/orders:publish", publishJSON, 200, "")
	}), codes.Unavailable, "revoked")
	_, err = n.grpc.openBilling(n.context("consume"))
	wantError(t, err, codes.Unauthenticated, "")
}
