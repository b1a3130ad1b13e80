//go:build integration

package kafkaclients

import (
	"flag"
	"os"
	"os/exec"
	"sync"
	"testing"
)

var matrixSeeds = flag.String("matrix-seeds", "", "run all clients of the matrix with these seeds, instead of a sample")

// TestIntegrationMatrix runs client libraries under the faults of tapedeck-sim exec. See the command matrix.
func TestIntegrationMatrix(t *testing.T) {
	t.Parallel()
	build := t.TempDir()
	run := func(t *testing.T, env []string, args ...string) {
		cmd := exec.CommandContext(t.Context(), "sh", append([]string{"testdata/matrix/run.sh"}, args...)...)
		cmd.Env = append(os.Environ(), env...)
		output, err := cmd.CombinedOutput()
		t.Logf("%s", output)
		check(t, err)
	}
	run(t, nil, "build", build)

	seeds := map[string]string{"java": "1", "confluent": "3", "franz-go": "4"}
	env := []string{"MATRIX_FAULT_TIME=15s"}
	if *matrixSeeds != "" {
		env = nil
		for _, client := range []string{"java", "confluent", "kafka-python", "kafkajs", "franz-go", "sarama", "kafka-go"} {
			seeds[client] = *matrixSeeds
		}
	}
	var clients sync.WaitGroup // the runs mostly wait, so -parallel should not limit them
	for client, seeds := range seeds {
		clients.Go(func() {
			t.Run(client, func(t *testing.T) { run(t, env, client, build, "--seeds", seeds, "--workers", "2") })
		})
	}
	clients.Wait()
}
