//go:build integration

package kafkaclients

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"
)

// kafkaScripts are the classes behind the scripts of Kafka's archive, which Maven does not have.
var kafkaScripts = map[string]string{
	"kafka-topics.sh":                 "org.apache.kafka.tools.TopicCommand",
	"kafka-acls.sh":                   "org.apache.kafka.tools.AclCommand",
	"kafka-configs.sh":                "org.apache.kafka.tools.ConfigCommand",
	"kafka-get-offsets.sh":            "org.apache.kafka.tools.GetOffsetShell",
	"kafka-consumer-groups.sh":        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"kafka-share-groups.sh":           "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
	"kafka-console-share-consumer.sh": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
	"connect-mirror-maker.sh":         "org.apache.kafka.connect.mirror.MirrorMaker",
}

// shell is one session, with Kafka's scripts on its path. Its variables and functions last between commands.
type shell struct {
	t      *testing.T
	dir    string
	input  io.Writer
	output *os.File
	lines  *bufio.Reader
}

func startShell(c *cluster) *shell {
	s := &shell{t: c.t, dir: c.t.TempDir()}
	tools, mirror := c.jars(), c.jars("testdata/mirror/pom.xml")
	for name, class := range kafkaScripts {
		jars := tools
		if name == "connect-mirror-maker.sh" {
			jars = mirror
		}
		script := fmt.Sprintf("#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx512m "+
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp '%s/*' %s \"$@\"\n", jars, class)
		check(c.t, os.WriteFile(filepath.Join(s.dir, name), []byte(script), 0o700))
	}
	output, writer, err := os.Pipe()
	check(c.t, err)
	cmd := exec.Command("sh", "-e")
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.dir, writer, writer
	cmd.Env = append(os.Environ(), migrationPath(s.dir), "KCAT_CONFIG="+os.DevNull)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	s.input, s.output, s.lines = must(cmd.StdinPipe()), output, bufio.NewReader(output)
	check(c.t, cmd.Start())
	check(c.t, writer.Close())
	c.t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // with the jobs that it has started
		_ = cmd.Wait()
		_ = output.Close()
	})
	return s
}

// migrationPath returns the variable PATH with a directory of Kafka's scripts, and with kafka-migrate.sh.
func migrationPath(scripts string) string {
	return "PATH=" + scripts + ":" + must(filepath.Abs("../../deploy")) + ":" + os.Getenv("PATH")
}

// run returns the output of commands, and fails the test if one of them fails.
func (s *shell) run(commands string) (output string) {
	s.t.Helper()
	const end = "end of the commands\n"
	must(fmt.Fprintf(s.input, "{\n%s\n} </dev/null\nprintf '%s'\n", commands, end))
	check(s.t, s.output.SetReadDeadline(time.Now().Add(2*stepTimeout)))
	for {
		line, err := s.lines.ReadString('\n')
		if err != nil {
			s.t.Fatalf("%s\n%s%s: %v", commands, output, line, err)
		}
		if line == end {
			return output
		}
		output += line
	}
}

func shellBlocks(page string) []string { return codeBlocks(page, "sh") }

// codeBlocks returns the code blocks in one language of a page of the manual.
func codeBlocks(page, language string) (blocks []string) {
	text := string(must(os.ReadFile(filepath.Join("../../docs", page))))
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}
