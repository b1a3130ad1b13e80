package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// cliDriver runs the commands pub and sub of a released binary, and with them that release's Go client.
type cliDriver struct{}

func cliCommand(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Getenv(cliVariable), args...)
	if token() != "" {
		cmd.Env = append(os.Environ(), "TAPEDECK_TOKEN="+token(), "TAPEDECK_TLS_CA="+os.Getenv(caVariable))
	}
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = harness.ChildAttributes()
	return cmd
}

// produce reports each record as acknowledged at once, because pub reports only by its exit status.
// The judge still requires that the groups read the record.
func (cliDriver) produce(_ string, records <-chan record) (err error) {
	var commands [partitions]*exec.Cmd
	var inputs [partitions]io.WriteCloser
	for partition := range partitions {
		commands[partition] = cliCommand("pub", own.topic(), "--partition", strconv.Itoa(partition),
			"--timeout", stepTimeout.String()) // by default, pub gives up after 10 s
		inputs[partition], err = commands[partition].StdinPipe()
		if err != nil {
			return err
		}
		if err := commands[partition].Start(); err != nil {
			return err
		}
	}
	for r := range records {
		if _, err := fmt.Fprintln(inputs[r.partition()], r); err != nil {
			return err
		}
		printOutcome(r, -1, nil)
	}
	for partition, cmd := range commands {
		if err := inputs[partition].Close(); err != nil {
			return err
		}
		if err := cmd.Wait(); err != nil {
			return err
		}
	}
	return nil
}

func (cliDriver) consume(role string) error {
	return readTopics(role, func(topic string) error {
		cmd := cliCommand("sub", own.subscription(topic, role), "--follow")
		output, err := cmd.StdoutPipe()
		if err != nil {
			return err
		}
		if err := cmd.Start(); err != nil {
			return err
		}
		for lines := bufio.NewScanner(output); lines.Scan(); {
			var at position
			var r record
			if _, err := fmt.Sscanf(lines.Text(), "%d/%d %s %d", &at.partition, &at.offset, &r.role, &r.number); err != nil {
				return fmt.Errorf("sub printed %q: %w", lines.Text(), err)
			}
			printRead(role, topic, at.partition, at.offset, []byte(r.String()))
		}
		return cmd.Wait()
	})
}
