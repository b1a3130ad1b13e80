package authtest

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// credential is a caller and the permission that it has on the resources of methodRules.
type credential struct {
	caller
	permission string // "": not authenticated
}

func (c *cluster) credentials() map[string]credential {
	revoked := c.user("revoked", "admin")
	must(revoked.call("WhoAmI", "{}"))
	c.revoke("revoked")
	c.grant("cert:carl", "consume t*", "consume group:t*")
	c.grant("oidc:ann", "publish t*")
	expired := must(c.admin.CreateToken(c.t.Context(),
		&tapedeckv1.CreateTokenRequest{Principal: "root", Ttl: durationpb.New(1)}))
	return map[string]credential{
		"none":    {c.caller(0, "", ""), ""},
		"invalid": {c.caller(0, adminToken+"x", ""), ""},
		"expired": {c.caller(0, expired.GetSecret(), ""), ""},
		"revoked": {revoked, ""},
		"other names": {c.user("other", "publish u*", "consume u*", "manage u*", "consume g*",
			"manage g*", "consume group:u*"), "none"},
		"publish":      {c.user("publisher", "publish t*"), "publish"},
		"consume":      {c.user("consumer", "consume t*", "consume group:t*"), "consume"},
		"manage":       {c.user("manager", "manage t*", "manage group:t*"), "manage"},
		"monitor":      {c.user("observer", "monitor"), "monitor"},
		"admin":        {c.user("root", "admin"), "admin"},
		"admin file":   {c.caller(0, adminToken, ""), "admin"},
		"monitor file": {c.caller(0, monitorToken, ""), "monitor"},
		"certificate":  {c.caller(0, "", "carl"), "consume"},
		"OIDC":         {c.caller(0, c.issuer.sign(nil), ""), "publish"},
		"expired OIDC": {c.caller(0, c.issuer.sign(claims{"exp": 1}), ""), ""},

		"certificate with a token principal's name": {c.caller(0, "", "root"), "none"},
	}
}

// refusal returns the expected error under a rule.
func (c credential) refusal(allowed string) connect.Code {
	switch {
	case allowed == open:
	case c.permission == "":
		return connect.CodeUnauthenticated
	case allowed == nodesOnly:
		return connect.CodePermissionDenied
	case allowed != anyPrincipal && c.permission != "admin" && !slices.Contains(strings.Fields(allowed), c.permission):
		return connect.CodePermissionDenied
	}
	return success
}

func TestEveryMethodTransportAndCredential(t *testing.T) {
	all := methods()
	for name := range all {
		if _, ok := methodRules[name]; !ok {
			t.Fatalf("%s has no row in methodRules", name)
		}
	}
	var calls atomic.Int64
	var workers sync.WaitGroup
	for who, u := range start(t, 1).credentials() {
		transports := map[string]func(method, string) error{
			"Connect":      via(t.Context(), u.connect()),
			"Connect JSON": via(t.Context(), u.connect(connecthttp.WithProtoJSON())),
			"gRPC":         via(t.Context(), u.http2().connect(connecthttp.WithGRPC())),
			"gRPC-Web":     via(t.Context(), u.connect(connecthttp.WithGRPCWeb())),
			"upgraded":     via(t.Context(), u.upgraded()),
			"plain":        u.plain,
		}
		workers.Go(func() {
			for transport, send := range transports {
				for name, m := range all {
					if verb, _ := route(m); verb == "" && transport == "plain" {
						continue
					}
					r := methodRules[name]
					if want, err := cmp.Or(u.refusal(r.allowed), r.result), send(m, r.request); codeOf(err) != want {
						t.Errorf("%s over %s with credential %q: got %v, want %v", name, transport, who, err, want)
					}
					calls.Add(1)
				}
			}
		})
	}
	workers.Wait()
	t.Logf("%d methods, %d calls", len(all), calls.Load())
}

func TestRoutes(t *testing.T) {
	credentials := start(t, 1).credentials()
	var served struct{ Paths, Procedures []string }
	_, text, _ := credentials["admin"].request(http.MethodGet, "/unknown", "")
	if err := json.Unmarshal([]byte(text), &served); err != nil || len(served.Procedures) != len(methodRules) {
		t.Errorf("the node serves %d procedures, but methodRules has %d (%v)", len(served.Procedures), len(methodRules), err)
	}
	ofMethods := map[string]bool{}
	for _, m := range methods() {
		verb, template := route(m)
		ofMethods[verb+" "+strings.ReplaceAll(template, "{subscription=*/*}", "{topic}/{name}")] = true
	}
	for _, path := range served.Paths {
		if routeRules[path] == "" && !ofMethods[path] {
			t.Errorf("%s has no row in routeRules", path)
		}
	}
	refusals := map[int]connect.Code{
		http.StatusUnauthorized: connect.CodeUnauthenticated, http.StatusForbidden: connect.CodePermissionDenied,
	}
	for name, allowed := range routeRules {
		for who, u := range credentials {
			verb, path, _ := strings.Cut(name, " ")
			if status, _, err := u.request(verb, path, "{}"); status == 0 || refusals[status] != u.refusal(allowed) {
				t.Errorf("%s with credential %q: status %d (%.200v), want %v", name, who, status, err, u.refusal(allowed))
			}
		}
	}
}
