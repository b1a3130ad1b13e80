package pusher

import (
	"encoding/pem"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// A process reads the authorities once, so the test runs itself again with SSL_CERT_FILE.
func TestAPrivateAuthority(t *testing.T) {
	const endpointVariable = "TAPEDECK_TEST_ENDPOINT"
	post := func(endpoint string) (failure string) {
		sub := &model.Subscription{}
		sub.Settings.Push = model.Push{URL: model.PushURL(endpoint), Format: model.PushRaw}
		s, err := newWebhookSender(webhookConfig{Subscription: sub, Timeout: time.Minute, Connections: 1,
			Dial: new(net.Dialer).DialContext})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		return s.Send(t.Context(), message).Error
	}
	if endpoint := os.Getenv(endpointVariable); endpoint != "" {
		if failure := post(endpoint); failure != "" {
			t.Error(failure)
		}
		return
	}

	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	if failure := post(server.URL); !strings.Contains(failure, "SSL_CERT_FILE") {
		t.Errorf("without the authority: %q", failure)
	}

	file := filepath.Join(t.TempDir(), "ca.crt")
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(file, authority, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+file, endpointVariable+"="+server.URL)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("with the authority: %v\n%s", err, output)
	}
}
