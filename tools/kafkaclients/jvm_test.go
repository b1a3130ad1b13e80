//go:build integration

package kafkaclients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// jars returns the directory with the dependencies of a pom.xml, by default with Kafka's jars.
func (c *cluster) jars(pom ...string) string {
	return strings.TrimSpace(c.run("", "sh", append([]string{"../../bench/peers/kafka.sh"}, pom...)...))
}

// compileJava compiles a directory against the dependencies of its pom.xml, or else against Kafka's jars.
// It returns a class path with its classes and resources.
func (c *cluster) compileJava(dir string) string {
	jars := c.jars(must(filepath.Glob(dir+"/pom.xml"))...) + "/*"
	classes := c.t.TempDir()
	c.run("", "javac", append([]string{"-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-proc:none", "-cp", jars,
		"-d", classes}, must(filepath.Glob(dir+"/*.java"))...)...)
	return strings.Join([]string{classes, dir, jars}, string(os.PathListSeparator))
}

// jvm is a Java program that runs until it is stopped. A failed test prints its log.
type jvm struct {
	c       *cluster
	cmd     *exec.Cmd
	running context.Context // ends with the process, which is killed after stepTimeout
}

func (c *cluster) startJVM(classPath string, args ...string) *jvm {
	dir := c.t.TempDir()
	log := must(os.Create(filepath.Join(dir, "log")))
	cmd := exec.CommandContext(c.context(), "java", append([]string{"-Xmx256m", "-XX:TieredStopAtLevel=1",
		"-XX:+UseSerialGC", "-Djava.io.tmpdir=" + dir, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classPath},
		args...)...)
	cmd.Stdout, cmd.Stderr = log, log
	check(c.t, cmd.Start())
	running, exited := context.WithCancel(context.Background())
	go func() {
		_ = cmd.Wait() // stop checks the exit code
		exited()
	}()
	c.t.Cleanup(func() {
		<-running.Done() // the end of the test has killed it
		if _ = log.Close(); c.t.Failed() {
			c.t.Logf("%s: %v\n%s", args[0], cmd.ProcessState, must(os.ReadFile(log.Name())))
		}
	})
	return &jvm{c: c, cmd: cmd, running: running}
}

// stop sends SIGTERM and waits for the shutdown hooks.
func (j *jvm) stop() {
	j.c.t.Helper()
	check(j.c.t, j.cmd.Process.Signal(syscall.SIGTERM))
	<-j.running.Done()
	if j.cmd.ProcessState.ExitCode() != 128+int(syscall.SIGTERM) {
		j.c.t.Fatalf("the JVM did not shut down cleanly: %v", j.cmd.ProcessState)
	}
}

// eventually retries try until it succeeds. It fails the test with the last error once ctx ends.
func (c *cluster) eventually(ctx context.Context, try func() error) {
	c.t.Helper()
	for err := try(); err != nil; err = try() {
		select {
		case <-ctx.Done():
			c.t.Fatal(err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}
