//go:build integration

package kafkaclients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// A consumer is frozen while its topic is replaced by a longer one, so no offset of its is ever out of range.
// kafka-python is left out: an empty Fetch response makes it forget the leader epoch of its position.
func TestIntegrationConsumersNoticeARecreatedTopic(t *testing.T) {
	const partitions = 3
	const java = "sh testdata/run.sh java testdata/matrix/Driver.java"
	for name, test := range map[string]struct {
		client, command string
		// For this long, the running consumer sees no topic. It then commits its old offsets to the new one.
		absence time.Duration
	}{
		"java":         {"java", java, 0},
		"stale commit": {"java", java, 8 * time.Second},
		"confluent":    {"confluent", "sh testdata/run.sh python matrix/driver.py", 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := start(t, false)
			admin := kadm.NewClient(c.franz())
			c.createTopic("matrix", partitions)
			ends := c.endOffsets("matrix")
			check(t, admin.CommitAllOffsets(c.context(), "dynamic", ends.Offsets()))

			log := must(os.Create(filepath.Join(t.TempDir(), "log")))
			consumer := exec.CommandContext(c.context(), "sh", "-c", "exec "+test.command)
			consumer.Env = append(os.Environ(), "KAFKA_BOOTSTRAP_SERVERS="+c.bootstrap(), "MATRIX_ROLES=member",
				"MATRIX_CLIENT="+test.client)
			consumer.Stdout, consumer.Stderr = log, log
			must(consumer.StdinPipe()) // a driver stops at the end of its input
			check(t, consumer.Start())
			t.Cleanup(func() {
				_ = consumer.Wait() // the end of the test has killed it
				_ = log.Close()
			})
			awaitRead := func(offset int, value string) {
				c.eventually(c.context(), func() error {
					output := string(must(os.ReadFile(log.Name())))
					for partition := range partitions {
						if line := fmt.Sprintln("read dynamic", partition, offset, value); !strings.Contains(output, line) {
							return fmt.Errorf("missing %q in:\n%s", line, output[max(0, len(output)-6000):])
						}
					}
					return nil
				})
			}
			c.fill("matrix", partitions, "old")
			awaitRead(0, "old")

			if test.absence > 0 {
				must(admin.DeleteTopic(c.context(), "matrix"))
				time.Sleep(test.absence)
				check(t, consumer.Process.Signal(syscall.SIGSTOP))
			} else {
				check(t, consumer.Process.Signal(syscall.SIGSTOP))
				must(admin.DeleteTopic(c.context(), "matrix"))
			}
			c.createTopic("matrix", partitions)
			c.fill("matrix", partitions, "first")
			c.fill("matrix", partitions, "second")
			check(t, consumer.Process.Signal(syscall.SIGCONT))
			awaitRead(0, "first")
			awaitRead(1, "second")
		})
	}
}
