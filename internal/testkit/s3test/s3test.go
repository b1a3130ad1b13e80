// Package s3test runs a real S3 server, versitygw or rclone, on loopback for tests and benchmarks.
package s3test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// The server's credentials and its only bucket.
const (
	AccessKey = "tapedeck-test-id"
	SecretKey = "tapedeck-test-secret"
	Bucket    = "tapedeck"
)

// Configure replaces the AWS settings of the environment with the server's credentials, and
// disables the shared files and the metadata lookup.
func Configure(setenv func(name, value string)) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			setenv(name, "")
		}
	}
	setenv("AWS_EC2_METADATA_DISABLED", "true")
	setenv("AWS_CONFIG_FILE", os.DevNull)
	setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	setenv("AWS_ACCESS_KEY_ID", AccessKey)
	setenv("AWS_SECRET_ACCESS_KEY", SecretKey)
}

// Install returns the path of the pinned versitygw, and builds it on first use. root is the
// top directory of the source tree.
func Install(root string) (string, error) { return install(root, "versitygw") }

// InstallRclone is like Install, for rclone.
func InstallRclone(root string) (string, error) { return install(root, "rclone") }

func install(root, tool string) (string, error) {
	cmd := exec.Command("sh", filepath.Join(root, "tools", "tool.sh"), tool)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("install %s: %w", tool, err)
	}
	return strings.TrimSpace(string(out)), nil
}

// Server is a versitygw process, or rclone if that is the name of Binary. It keeps its objects and
// its address across restarts.
type Server struct {
	Binary  string
	Dir     string          // on a file system with extended attributes
	Address string          // if empty, Start picks a free loopback port
	Prepare func(*exec.Cmd) // optional; called before the process starts

	process *os.Process
	exited  chan struct{}
}

// URL returns the store URL for a prefix in the bucket.
func (s *Server) URL(prefix string) string {
	return "s3://" + Bucket + "/" + prefix + "?endpoint=http://" + s.Address
}

// Start returns once the server accepts connections.
func (s *Server) Start() error {
	if err := os.MkdirAll(filepath.Join(s.Dir, Bucket), 0o750); err != nil {
		return err
	}
	if s.Address == "" {
		addresses, err := ports.Reserve(1)
		if err != nil {
			return err
		}
		s.Address = addresses[0]
	}
	cmd := exec.Command(s.Binary, "--port", s.Address, "--access", AccessKey, "--secret", SecretKey, "--quiet",
		"--keep-alive", "posix", s.Dir)
	if filepath.Base(s.Binary) == "rclone" {
		cmd = exec.Command(s.Binary, "serve", "s3", "--addr", s.Address, "--auth-key", AccessKey+","+SecretKey,
			"--config", os.DevNull, "--cache-dir", filepath.Join(s.Dir, ".cache"), "--log-level", "ERROR", s.Dir)
	}
	var output strings.Builder
	cmd.Env, cmd.Stderr = []string{"AWS_EC2_METADATA_DISABLED=true"}, &output
	if s.Prepare != nil {
		s.Prepare(cmd)
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	s.process, s.exited = cmd.Process, make(chan struct{}, 1)
	go func() {
		_ = cmd.Wait() // the server ends by being killed
		s.exited <- struct{}{}
	}()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		select {
		case <-s.exited:
			s.process = nil
			return fmt.Errorf("%s ended with %s: %s", s.Binary, cmd.ProcessState, &output)
		case <-time.After(20 * time.Millisecond):
		}
		if conn, err := net.Dial("tcp", s.Address); err == nil {
			return conn.Close()
		}
	}
	s.Stop()
	return fmt.Errorf("%s does not listen on %s: %s", s.Binary, s.Address, &output)
}

// Stop kills the server, if it is running.
func (s *Server) Stop() {
	if s.process != nil {
		_ = s.process.Kill()
		<-s.exited
		s.process = nil
	}
}
