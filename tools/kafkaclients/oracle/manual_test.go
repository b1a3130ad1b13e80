//go:build integration

package oracle

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	guidePath  = "../../../docs/guides/kafka.md"
	manualPath = "../../../docs/reference/kafka.md"
)

func TestIntegrationManualHasEveryDifference(t *testing.T) {
	manual := string(must(os.ReadFile(guidePath))) + string(must(os.ReadFile(manualPath)))
	for _, d := range differences {
		if !strings.Contains(manual, "\n| "+d.subject) {
			t.Errorf("neither %s nor %s has a row for %q", guidePath, manualPath, d.subject)
		}
	}
}

// checkManualVersions compares the manual's list of requests with the advertised one.
func checkManualVersions(t *testing.T, apis []kmsg.ApiVersionsResponseApiKey) {
	manual := strings.ToLower(string(must(os.ReadFile(manualPath))))
	for _, api := range apis {
		entry := fmt.Sprintf("%s %d–%d", kmsg.NameForKey(api.ApiKey), api.MinVersion, api.MaxVersion)
		if api.MinVersion == api.MaxVersion {
			entry = versionName(api.ApiKey, api.MinVersion)
		}
		if !matches(`[ |]`+strings.ToLower(entry)+`[, ]`, manual) {
			t.Errorf("%s does not list %s", manualPath, entry)
		}
	}
}
