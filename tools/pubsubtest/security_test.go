//go:build integration

package pubsubtest

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2"
	"golang.org/x/oauth2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/oauth"
	"google.golang.org/grpc/status"
)

// TestIntegrationTLS runs the Go scenario over TLS as a principal that is limited to its project.
func TestIntegrationTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca, adminToken := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "admin.token")
	output(t, nil, tapedeck, "certs", "create", "--dir", dir, "--node", "n1=127.0.0.1")
	check(t, os.WriteFile(adminToken, []byte(rand.Text()+rand.Text()), 0o600))
	n := startCluster(t, 1, "--admin-token-file", adminToken, "--tls-ca", ca,
		"--tls-cert", filepath.Join(dir, "node-n1.crt"), "--tls-key", filepath.Join(dir, "node-n1.key"))[0]
	admin := func(args ...string) string {
		args = append(args, "--server", "https://"+n.endpoint(t), "--tls-ca", ca, "--token-file", adminToken)
		return strings.TrimSpace(output(t, nil, tapedeck, args...))
	}
	tls, err := credentials.NewClientTLSFromFile(ca, "")
	check(t, err)
	withToken := func(token string) *pubsub.Client {
		bearer := oauth.TokenSource{TokenSource: oauth2.StaticTokenSource(&oauth2.Token{AccessToken: token})}
		return googleClient(t, n, grpc.WithTransportCredentials(tls), grpc.WithPerRPCCredentials(bearer))
	}

	admin("acl", "grant", "app", "publish,consume,manage", project+".*")
	checkScenario(t, goScenario(t, withToken(admin("token", "create", "app")), false))

	for name, test := range map[string]struct {
		client *pubsub.Client
		want   codes.Code
	}{
		"no token":      {googleClient(t, n, grpc.WithTransportCredentials(tls)), codes.Unauthenticated},
		"wrong token":   {withToken(rand.Text()), codes.Unauthenticated},
		"no permission": {withToken(admin("token", "create", "other")), codes.PermissionDenied},
	} {
		ctx := stepContext(t)
		_, err := test.client.Publisher("orders").Publish(ctx, &pubsub.Message{Data: []byte("x")}).Get(ctx)
		if status.Code(err) != test.want {
			t.Errorf("%s: Publish returned %v, want %v", name, err, test.want)
		}
		err = test.client.Subscriber("marker").Receive(ctx, func(_ context.Context, m *pubsub.Message) {
			t.Errorf("%s: received %q", name, m.Data)
			m.Ack()
		})
		if status.Code(err) != test.want {
			t.Errorf("%s: Receive returned %v, want %v", name, err, test.want)
		}
	}
}
