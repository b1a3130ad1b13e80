//go:build integration

package deploy_test

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// TestMain puts bin/tapedeck and the tools on the PATH, and removes the caller's Tapedeck flags.
func TestMain(m *testing.M) {
	setup := exec.Command("sh", "testdata/setup-integration.sh")
	setup.Stderr = os.Stderr
	tools, err := setup.Output()
	if err != nil {
		panic(err)
	}
	bin, _ := filepath.Abs("../bin")
	_ = os.Setenv("PATH", bin+":"+strings.TrimSpace(string(tools))+":"+os.Getenv("PATH"))
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "TAPEDECK_") && name != "TAPEDECK_TOOLS" {
			_ = os.Unsetenv(name)
		}
	}
	_ = flag.Set("test.parallel", "5") // most of these tests wait rather than compute
	m.Run()
}

// shell runs commands in a directory, with additional environment variables.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

func (s shell) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), args[0], args[1:]...)
	cmd.Dir, cmd.Env = s.dir, slices.Concat(os.Environ(), s.env)
	return cmd
}

func (s shell) run(script string) string {
	s.t.Helper()
	out, err := s.command("bash", "-euo", "pipefail", "-c", script).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// documented returns the first shell block under a heading of the deployment page.
func documented(t *testing.T, heading string) string {
	_, section, _ := strings.Cut(readFile(t, "../docs/operations/deployment.md"), "# "+heading+"\n")
	_, block, ok := strings.Cut(section, "```sh\n")
	if !ok {
		t.Fatalf("docs/operations/deployment.md has no commands under %q", heading)
	}
	block, _, _ = strings.Cut(block, "```")
	return block
}

// server is a process that can be restarted, and that ends with the test.
type server struct {
	shell
	args    []string
	address string
	log     string // path of the current process's output
	cmd     *exec.Cmd
}

func (s *server) start() {
	log, err := os.Create(filepath.Join(s.t.TempDir(), "log"))
	check(s.t, err)
	cmd := s.command(s.args...)
	s.cmd, s.log, cmd.Stdout, cmd.Stderr = cmd, log.Name(), log, log
	check(s.t, cmd.Start())
	s.t.Cleanup(func() {
		_, _ = cmd.Wait(), log.Close()
		if s.t.Failed() {
			text := readFile(s.t, log.Name())
			s.t.Logf("%s at %s:\n%s", s.args[0], s.address, text[max(0, len(text)-2000):])
		}
	})
}

func (s *server) stop(signal syscall.Signal) {
	check(s.t, s.cmd.Process.Signal(signal))
	if err := s.cmd.Wait(); signal == syscall.SIGTERM {
		check(s.t, err)
	}
}

func freeAddress(t *testing.T) string {
	addresses, err := ports.Reserve(1)
	check(t, err)
	return addresses[0]
}

// adminShell runs client commands with the credentials in dir/secrets.
func adminShell(t *testing.T, dir string, addresses ...string) shell {
	return shell{t, dir, []string{"TAPEDECK_SERVER=" + strings.Join(addresses, ","),
		"TAPEDECK_TLS_CA=secrets/ca.crt", "TAPEDECK_TOKEN_FILE=secrets/admin.token"}}
}

// anonymousClient trusts the CA in dir/secrets and has no credentials.
func anonymousClient(t *testing.T, dir string) *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readFile(t, dir+"/secrets/ca.crt")))
	return &http.Client{Timeout: 10 * time.Second,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
}

func get(c *http.Client, url string, status int) ([]byte, error) {
	response, err := c.Get(url)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != status {
		return nil, fmt.Errorf("%s: status %d, want %d: %.200s", url, response.StatusCode, status, body)
	}
	return body, err
}

func awaitStatus(t *testing.T, c *http.Client, url string, status int) {
	t.Helper()
	eventually(t, func() error { _, err := get(c, url, status); return err })
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	poll, deadline := time.Tick(250*time.Millisecond), time.Now().Add(100*time.Second)
	for err := try(); err != nil; err = try() {
		if (<-poll).After(deadline) {
			t.Fatal(err)
		}
	}
}

func replaceAll(texts []string, pairs ...string) (out []string) {
	replacer := strings.NewReplacer(pairs...)
	for _, text := range texts {
		out = append(out, replacer.Replace(text))
	}
	return out
}
