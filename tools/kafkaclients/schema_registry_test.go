//go:build integration

package kafkaclients

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const schemaGuide = "guides/schema-registry.md"

// javaHome returns a Java installation of at least that version: JAVA_HOME, or one in Debian's directory.
func javaHome(t *testing.T, leastVersion int) string {
	for _, home := range append([]string{os.Getenv("JAVA_HOME")}, must(filepath.Glob("/usr/lib/jvm/*"))...) {
		release, _ := os.ReadFile(filepath.Join(home, "release")) // not every directory is an installation
		match := regexp.MustCompile(`JAVA_VERSION="(\d+)`).FindSubmatch(release)
		if match != nil && must(strconv.Atoi(string(match[1]))) >= leastVersion {
			return home
		}
	}
	t.Fatalf("this test needs Java %d or later; set JAVA_HOME", leastVersion)
	return ""
}

// schemaRegistry follows the guide, with free ports in place of the default ones.
type schemaRegistry struct {
	c               *cluster
	shell           *shell
	api, management string
}

func (r *schemaRegistry) localize(text string) string {
	return strings.NewReplacer("127.0.0.1:9092", r.c.bootstrap(), "127.0.0.1:8080", r.api).Replace(text)
}

func (r *schemaRegistry) start() {
	_, apiPort, _ := net.SplitHostPort(r.api)
	_, managementPort, _ := net.SplitHostPort(r.management)
	r.shell.run(fmt.Sprintf("export QUARKUS_HTTP_PORT=%s QUARKUS_MANAGEMENT_PORT=%s PATH=%s/bin:$PATH\n%s >>log 2>&1 &",
		apiPort, managementPort, javaHome(r.c.t, 21), strings.TrimSpace(r.localize(shellBlocks(schemaGuide)[1]))))
	r.shell.run(fmt.Sprintf(`until curl -fs http://%s/health/ready; do kill -0 $! || { tail log; exit 1; }; sleep 1; done
		echo`, r.management))
}

func (r *schemaRegistry) python(file string, args ...string) string {
	r.c.t.Helper()
	return r.c.run("", "env", append([]string{"PYTHON_PACKAGE=confluent-kafka[avro]==2.16.2",
		"sh", "testdata/run.sh", "python", file}, args...)...)
}

// runExample returns the output of the guide's program.
func (r *schemaRegistry) runExample() string {
	_, program, _ := strings.Cut(string(must(os.ReadFile("../../docs/"+schemaGuide))), "```python\n")
	program, _, _ = strings.Cut(program, "```")
	file := filepath.Join(r.c.t.TempDir(), "example.py")
	check(r.c.t, os.WriteFile(file, []byte(r.localize(program)), 0o600))
	return r.python(must(filepath.Rel(must(filepath.Abs("testdata")), file)))
}

func TestEcosystemSchemaRegistry(t *testing.T) {
	skipSlowEcosystemTest(t)
	c := start(t, false)
	addresses := must(ports.Reserve(2))
	r := &schemaRegistry{c: c, shell: startShell(c), api: addresses[0], management: addresses[1]}
	url := "http://" + r.api + "/apis/ccompat/v7"
	r.shell.run(shellBlocks(schemaGuide)[0])
	r.start()
	for _, topic := range []string{"kafkasql-journal", "kafkasql-snapshots", "registry-events"} {
		c.expectTopic(topic, 1, "retention.ms=-1", "retention.bytes=-1")
	}
	c.createTopic("payments", 1)
	if got := r.runExample(); got != "{'cents': 250}\n" {
		t.Errorf("the guide's program printed %q", got)
	}

	// The leader of the registry's log stays down.
	c.Node(must(newSide(c, c.brokers...).leaderOf("kafkasql-journal"))).Kill()
	r.python("schemas.py", url, "evolve")

	// The registry keeps nothing on its own disk, so the new process has only Tapedeck's topics.
	r.shell.run("kill -9 $!; wait $! || true")
	r.start()
	const want = "incompatible schema: 409\nversions: [1, 2]\n{'cents': 250}\n{'cents': 100, 'currency': 'USD'}\n"
	if got := r.python("schemas.py", url, "read"); got != want {
		t.Errorf("after the registry's restart, got:\n%swant:\n%s", got, want)
	}
}
