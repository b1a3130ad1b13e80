package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

var codeBlock = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```\n")

// manualPage returns a page of the manual, or only the section under a heading.
func manualPage(t *testing.T, file, heading string) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("..", "..", file))
	if err != nil {
		t.Fatal(err)
	}
	if heading == "" {
		return string(raw)
	}
	_, section, ok := strings.Cut(string(raw), "\n## "+heading+"\n")
	if !ok {
		t.Fatalf("%s has no section %q", file, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

// runExamples runs the sh blocks of a page in one shell, against the given server,
// and returns their output. Every command must succeed. A text block is the expected
// output of the sh block before it, and a python block is saved as example.py.
func runExamples(t *testing.T, page, server string) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	checkout, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	page = strings.ReplaceAll(page, strings.TrimPrefix(documented, "http://"), strings.TrimPrefix(server, "http://"))
	const separator = "@@end\n"
	script := `set -eo pipefail
tapedeck() { "$TEST_BINARY" "$@"; }
curl() { command curl --silent --show-error --fail-with-body "$@"; }
`
	var expected []string
	for _, block := range codeBlock.FindAllStringSubmatch(page, -1) {
		switch language, body := block[1], block[2]; language {
		case "sh":
			script += body + "echo " + separator
			expected = append(expected, "")
		case "text":
			expected[len(expected)-1] = body
		case "python":
			script += fmt.Sprintf("cat > example.py <<'EOF'\n%sEOF\n", body)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Dir, cmd.WaitDelay = t.TempDir(), time.Second
	cmd.Env = append(os.Environ(), asProgram+"=1", "TEST_BINARY="+self, "TAPEDECK_SERVER="+server, "CHECKOUT="+checkout)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s%s", err, out, &stderr)
	}
	for i, got := range strings.Split(string(out), separator)[:len(expected)] {
		if expected[i] != "" && got != expected[i] {
			t.Errorf("shell block %d printed\n%s\nbut the page shows\n%s", i+1, got, expected[i])
		}
	}
	return string(out)
}

func TestManualExamples(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"curl", "bash"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed", tool)
		}
	}
	cluster := startTestCluster(t, 3, "")
	server := cluster.Nodes[0].URL()
	out := runExamples(t, manualPage(t, "README.md", "Publish and consume"), server)
	if n := strings.Count(out, "chair"); n != 2 {
		t.Errorf("the README's message was printed %d times, want one delivery and one replay:\n%s", n, out)
	}
	// Later pages use the topic and subscriptions of earlier ones.
	for _, page := range []string{"tutorial", "replay", "subscriptions"} {
		t.Run(page, func(t *testing.T) { runExamples(t, manualPage(t, "docs/guides/"+page+".md", ""), server) })
	}
	t.Run("compaction", func(t *testing.T) {
		runExamples(t, manualPage(t, "docs/guides/topics.md", "Compacted topics"), server)
	})
	t.Run("apply", func(t *testing.T) { runExamples(t, manualPage(t, "docs/operations/apply.md", ""), server) })
	t.Run("metrics", func(t *testing.T) {
		page := manualPage(t, "docs/reference/metrics.md", "")
		for _, node := range cluster.Nodes {
			for _, name := range exportedMetrics(t, node.URL()) {
				if !strings.Contains(page, "`"+name+"`") {
					t.Errorf("docs/reference/metrics.md does not list %s", name)
				}
			}
		}
	})
}

// exportedMetrics returns the names of the Tapedeck metrics that a node serves.
func exportedMetrics(t *testing.T, server string) (names []string) {
	t.Helper()
	response, err := http.Get(server + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`(?m)^# TYPE (tapedeck_\w+)`).FindAllSubmatch(body, -1) {
		names = append(names, string(match[1]))
	}
	if len(names) == 0 {
		t.Fatalf("%s serves no metrics: %s", server, body)
	}
	return names
}
