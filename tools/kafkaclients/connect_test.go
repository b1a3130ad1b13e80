//go:build integration

package kafkaclients

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// The shutdown commits the offsets, so it gets more time than the default on a busy machine.
// Service loading avoids a slow scan of every jar.
const workerProperties = `bootstrap.servers=%s
listeners=http://%s
group.id=connect
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
task.shutdown.graceful.timeout.ms=60000
plugin.discovery=service_load
`

// rest repeats a request to a Connect worker until it succeeds with a response that contains want.
func (j *jvm) rest(method, url, body, want string) {
	j.c.t.Helper()
	j.c.eventually(j.running, func() error {
		req := must(http.NewRequestWithContext(j.running, method, url, strings.NewReader(body)))
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		got, err := io.ReadAll(resp.Body)
		if err == nil && (resp.StatusCode >= 300 || !strings.Contains(string(got), want)) {
			err = fmt.Errorf("%s %s: got %s %s, want %s", method, url, resp.Status, got, want)
		}
		return err
	})
}

func TestIntegrationConnectResumesAfterRestart(t *testing.T) {
	c := start(t, false)
	c.createTopic("lines", 1)
	dir, address := t.TempDir(), must(ports.Reserve(1))[0]
	in, out, properties := filepath.Join(dir, "in"), filepath.Join(dir, "out"), filepath.Join(dir, "worker.properties")
	check(t, os.WriteFile(properties, fmt.Appendf(nil, workerProperties, c.bootstrap(), address), 0o600))
	check(t, os.WriteFile(in, nil, 0o600))
	check(t, os.WriteFile(out, nil, 0o600))
	classPath, connectors := c.compileJava("testdata/connect"), "http://"+address+"/connectors/"
	startWorker := func() *jvm {
		return c.startJVM(classPath, "org.apache.kafka.connect.cli.ConnectDistributed", properties)
	}
	// copyLines extends the input to count lines, and requires the output to have each of them once.
	copyLines := func(worker *jvm, count int) {
		var want, got []byte
		for i := range count {
			want = fmt.Appendln(want, "line", i)
		}
		check(t, os.WriteFile(in+".new", want, 0o600))
		check(t, os.Rename(in+".new", in))
		c.eventually(worker.running, func() error {
			if got = must(os.ReadFile(out)); len(got) < len(want) {
				return fmt.Errorf("the sink has written only:\n%s", got)
			}
			return nil
		})
		worker.stop()
		if got = must(os.ReadFile(out)); string(got) != string(want) {
			t.Fatalf("want %d lines in order, got:\n%s", count, got)
		}
	}

	worker := startWorker()
	worker.rest("PUT", connectors+"source/config",
		fmt.Sprintf(`{"connector.class":"LineSource","topic":"lines","file":%q}`, in), "")
	worker.rest("PUT", connectors+"sink/config",
		fmt.Sprintf(`{"connector.class":"LineSink","topics":"lines","file":%q}`, out), "")
	copyLines(worker, 100)

	// The worker has no local state: all of this comes from its compacted topics and the sink's group.
	worker = startWorker()
	worker.rest("GET", connectors+"source/config", "", in)
	worker.rest("GET", connectors+"sink/config", "", out)
	worker.rest("GET", connectors+"source/offsets", "", `"offset":{"lines":100}`)
	worker.rest("GET", connectors+"sink/offsets", "", `"offset":{"kafka_offset":100}`)
	copyLines(worker, 200)

	committed, _ := must(kadm.NewClient(c.franz()).FetchOffsets(c.context(), "connect-sink")).Lookup("lines", 0)
	if committed.At != 200 {
		t.Errorf("the sink committed offset %d, want 200", committed.At)
	}
}
