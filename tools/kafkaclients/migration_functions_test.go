//go:build integration

package kafkaclients

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// stubScripts imitate Kafka's scripts, which print most errors on stdout and exit with 0.
// FAIL names the server and the action that fail, and STATUS is the exit status in that case.
var stubScripts = map[string]string{
	"kafka-consumer-groups.sh": `case "$2 $3" in
"$FAIL") echo "Error: stub"; exit "$STATUS" ;;
"old --describe") printf 'billing orders 0 5\nbilling orders 1 0\n' ;;
"new --describe") echo 'billing orders 0 5' ;;
*) echo "$*" >>resets.txt ;;
esac`,
	"kafka-topics.sh":  `printf 'orders\nprices\n'`,
	"kafka-configs.sh": `case "$2 $6" in "old prices") echo '  retention.ms=9' ;; *) echo '  retention.ms=7' ;; esac`,
	"kafka-get-offsets.sh": `case "$2 $6" in
"new earliest") printf 'orders:0:0\norders:1:26000\n' ;;
"new ") echo "orders:0:${END-5000000000}" ;;
esac`,
	"kcat":                    `case "$5" in -P) cat ;; *) echo "a record in $2" ;; esac`,
	"connect-mirror-maker.sh": `cat "$1"`,
}

// runWithStubs runs commands with the stubs on the path, and returns their output and the resets of groups.
func runWithStubs(t *testing.T, commands string) (output, resets string, err error) {
	dir := t.TempDir()
	for name, script := range stubScripts {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", commands)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), migrationPath(dir), "OLD=old", "NEW=new", "TOPICS=orders|prices")
	printed, err := cmd.CombinedOutput()
	recorded, _ := os.ReadFile(filepath.Join(dir, "resets.txt")) // missing if nothing was reset
	return string(printed), string(recorded), err
}

func TestIntegrationMigrationResetsOnlyMissingPositions(t *testing.T) {
	output, resets, err := runWithStubs(t, "kafka-migrate.sh cut-over")
	if err != nil || strings.Count(resets, "\n") != 1 || !strings.Contains(resets, "--topic orders:1") {
		t.Errorf("error %v, resets %q, output:\n%s", err, resets, output)
	}
}

// If a failed listing of the target counted as empty, every group would go back to the start.
func TestIntegrationMigrationReportsErrorsOfTheGroupTool(t *testing.T) {
	for _, failing := range []string{"old --describe", "new --describe", "new --reset-offsets"} {
		for _, status := range []string{"0", "1"} {
			output, resets, err := runWithStubs(t, "export FAIL='"+failing+"' STATUS="+status+"; kafka-migrate.sh cut-over")
			if err == nil || resets != "" || !strings.Contains(output, "Error: stub") {
				t.Errorf("%s with status %s: error %v, resets %q, output:\n%s", failing, status, err, resets, output)
			}
		}
	}
}

// The records differ for as long as the producers run. That must not hide the settings of the next topic.
func TestIntegrationMigrationVerifiesEveryTopic(t *testing.T) {
	output, _, err := runWithStubs(t, "kafka-migrate.sh verify")
	if err == nil {
		t.Error("verify succeeded")
	}
	contains(t, output, "orders: the records differ", "prices: the settings differ", "retention.ms=9")
}

// "The records differ" alone is no warning, because it is normal while the producers run.
func TestIntegrationMigrationReportsDeletedRecords(t *testing.T) {
	output, _, err := runWithStubs(t, "kafka-migrate.sh verify")
	if err == nil || strings.Count(output, "has deleted") != 1 {
		t.Errorf("error %v, output:\n%s", err, output)
	}
	contains(t, output, "orders: Tapedeck has deleted the first 26000 records of partition 1")
}

// Later ends would leave records out, and offsets that are written twice would copy records twice.
func TestIntegrationMigrationCommandsCanBeRepeated(t *testing.T) {
	output, _, err := runWithStubs(t, `set -e; kafka-migrate.sh cut-over; END=6000000000 kafka-migrate.sh cut-over
		echo 'extra = 1' >extra.properties; kafka-migrate.sh copy-back; kafka-migrate.sh copy-back; cat mm2.log`)
	if err != nil || strings.Count(output, `"offset"`) != 1 {
		t.Errorf("error %v, output:\n%s", err, output)
	}
	contains(t, output, `{"offset":4999999999}`, "new->old.enabled = true", "extra = 1")
}

func TestIntegrationMigrationRefusesIncompleteInput(t *testing.T) {
	for commands, want := range map[string]string{
		"kafka-migrate.sh copy-back":    "cutover.txt is missing",
		"TOPICS= kafka-migrate.sh copy": "usage:",
		"kafka-migrate.sh mirror":       "usage:",
	} {
		if output, _, err := runWithStubs(t, commands); err == nil || !strings.Contains(output, want) {
			t.Errorf("%s: error %v, output:\n%s", commands, err, output)
		}
	}
}
