//go:build integration

package kafkaclients

import (
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// postgres is a PostgreSQL server on loopback with logical decoding. Its user and database are named postgres.
type postgres struct {
	c         *cluster
	bin, port string
}

func (c *cluster) startPostgres() *postgres {
	p := &postgres{c: c, bin: c.postgresBin()}
	_, p.port, _ = net.SplitHostPort(must(ports.Reserve(1))[0])
	dir := must(os.MkdirTemp("", "postgres")) // another user cannot enter the test's own directory
	c.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	attributes := &syscall.SysProcAttr{}
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		nobody := must(user.Lookup("nobody"))
		uid, gid := must(strconv.Atoi(nobody.Uid)), must(strconv.Atoi(nobody.Gid))
		check(c.t, os.Chown(dir, uid, gid))
		attributes.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(c.t.Context(), filepath.Join(p.bin, name), append(args, "-D", dir)...)
		cmd.Dir, cmd.SysProcAttr = dir, attributes
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // also ends its children
		return cmd
	}
	initdb := command("initdb", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync")
	if out, err := initdb.CombinedOutput(); err != nil {
		c.t.Fatalf("initdb: %v\n%s", err, out)
	}
	server := command("postgres", "-h", "127.0.0.1", "-p", p.port, "-k", "", "-c", "wal_level=logical")
	check(c.t, server.Start())
	c.t.Cleanup(func() { _ = server.Wait() }) // the end of the test has stopped it
	c.eventually(c.context(), func() error {
		_, _, err := c.try("", filepath.Join(p.bin, "pg_isready"), "-h", "127.0.0.1", "-p", p.port)
		return err
	})
	return p
}

// postgresBin returns the directory of the server's programs, which Debian keeps out of the PATH.
func (c *cluster) postgresBin() string {
	if path, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(must(filepath.EvalSymlinks(path)))
	}
	paths := must(filepath.Glob("/usr/lib/postgresql/*/bin/initdb"))
	if len(paths) == 0 {
		c.t.Fatal("this test needs PostgreSQL; install Debian's package postgresql, or put initdb on the PATH")
	}
	return filepath.Dir(paths[len(paths)-1])
}

func (p *postgres) exec(sql string) {
	p.c.t.Helper()
	p.c.run(sql, filepath.Join(p.bin, "psql"), "--no-psqlrc", "-v", "ON_ERROR_STOP=1",
		"-h", "127.0.0.1", "-p", p.port, "-U", "postgres", "-d", "postgres")
}
