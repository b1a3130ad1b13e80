//go:build integration && linux

package main

import (
	"database/sql"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/lib/pq"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

func TestIntegrationDatabases(t *testing.T) {
	postgres := startPostgres(t)
	pooled := startPgBouncer(t, postgres)
	for _, e := range []engine{
		postgres.engine("pgx", "pgx", postgres.address, ""),
		postgres.engine("pq", "postgres", postgres.address, ""),
		// This PgBouncer does not track prepared statements.
		postgres.engine("pgbouncer", "pgx", pooled, "&default_query_exec_mode=exec"),
		startMariaDB(t),
		sqliteEngine,
	} {
		t.Run(e.name, func(t *testing.T) { runContract(t, e, append(storeContract(), outboxContract()...)) })
	}
}

// server is a process of the test that can be killed and started again.
type server struct {
	tb      testing.TB
	dir     string
	user    *syscall.Credential // nil: the test's own
	command []string
	env     []string

	process *exec.Cmd
	exited  chan struct{}
}

// newServer makes a directory for a server. Database servers refuse to run as root.
func newServer(tb testing.TB) *server {
	tb.Helper()
	dir, err := os.MkdirTemp("", "tapedeck-database-") // another user cannot enter tb.TempDir
	check(tb, err)
	s := &server{tb: tb, dir: dir}
	tb.Cleanup(func() {
		s.kill()
		if tb.Failed() {
			output, _ := os.ReadFile(filepath.Join(dir, "log"))
			tb.Logf("%v:\n%s", s.command, output[max(0, len(output)-1500):])
		}
		_ = os.RemoveAll(dir)
	})
	if os.Getuid() == 0 {
		nobody, err := user.Lookup("nobody")
		check(tb, err)
		uid, _ := strconv.Atoi(nobody.Uid)
		gid, _ := strconv.Atoi(nobody.Gid)
		check(tb, os.Chown(dir, uid, gid))
		s.user = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	return s
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func (s *server) start() {
	s.tb.Helper()
	output, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	check(s.tb, err)
	defer func() { _ = output.Close() }()
	process := exec.Command(s.command[0], s.command[1:]...)
	process.Dir, process.Env = s.dir, append(os.Environ(), s.env...)
	process.Stdout, process.Stderr = output, output
	process.SysProcAttr = &syscall.SysProcAttr{Credential: s.user, Pdeathsig: syscall.SIGKILL}
	check(s.tb, process.Start())
	exited := make(chan struct{})
	s.process, s.exited = process, exited
	go func() {
		_ = process.Wait()
		close(exited)
	}()
}

func (s *server) hasExited() bool {
	select {
	case <-s.exited:
		return true
	default:
		return false
	}
}

// kill sends SIGKILL to the process and its children, which PostgreSQL puts into sessions of their own.
func (s *server) kill() {
	if s.process == nil || s.hasExited() {
		return
	}
	pid := s.process.Process.Pid
	_ = s.process.Process.Signal(syscall.SIGSTOP) // so that it neither starts nor reaps a child
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	for child := range strings.FieldsSeq(string(children)) {
		if id, err := strconv.Atoi(child); err == nil {
			_ = syscall.Kill(id, syscall.SIGKILL)
		}
	}
	_ = s.process.Process.Kill()
	<-s.exited
}

// awaitDatabase starts the server again if it exits, as PostgreSQL does while processes of the last one are ending.
func (s *server) awaitDatabase(driver, dataSource string) *sql.DB {
	s.tb.Helper()
	db, err := sql.Open(driver, dataSource)
	check(s.tb, err)
	s.tb.Cleanup(func() { _ = db.Close() })
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		err := db.PingContext(s.tb.Context())
		if err == nil {
			return db
		}
		if time.Now().After(deadline) {
			s.tb.Fatal(err)
		}
		if s.hasExited() {
			s.start()
		}
	}
}

func reserveAddress(tb testing.TB) (address, port string) {
	tb.Helper()
	addresses, err := ports.Reserve(1)
	check(tb, err)
	_, port, err = net.SplitHostPort(addresses[0])
	check(tb, err)
	return addresses[0], port
}

var databases atomic.Int64

func createDatabase(tb testing.TB, admin *sql.DB) string {
	tb.Helper()
	name := fmt.Sprint("test", databases.Add(1))
	_, err := admin.ExecContext(tb.Context(), "CREATE DATABASE "+name)
	check(tb, err)
	return name
}

type postgresServer struct {
	*server

	address string
	admin   *sql.DB
}

func postgresURL(address, database string) string {
	return "postgres://test@" + address + "/" + database + "?sslmode=disable"
}

func startPostgres(tb testing.TB) *postgresServer {
	tb.Helper()
	installed, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(installed) == 0 {
		tb.Fatal("PostgreSQL is not installed; run sh testdata/setup-integration.sh")
	}
	bin := installed[len(installed)-1]
	address, port := reserveAddress(tb)
	p := &postgresServer{server: newServer(tb), address: address}
	p.command = []string{bin + "/initdb", "-D", "data", "-U", "test", "-A", "trust", "-E", "UTF8", "--no-locale", "-N"}
	p.start()
	<-p.exited
	p.command = []string{bin + "/postgres", "-D", "data", "-h", "127.0.0.1", "-p", port, "-k", ""}
	p.restart()
	return p
}

func (p *postgresServer) restart() {
	p.tb.Helper()
	p.start()
	p.admin = p.awaitDatabase("pgx", postgresURL(p.address, "postgres"))
}

func (p *postgresServer) engine(name, driver, address, options string) engine {
	return engine{name: name, driver: driver, create: func(tb testing.TB) string {
		tb.Helper()
		return postgresURL(address, createDatabase(tb, p.admin)) + options
	}}
}

// startPgBouncer returns the address of a pooler in transaction mode.
func startPgBouncer(tb testing.TB, p *postgresServer) string {
	tb.Helper()
	s := newServer(tb)
	address, port := reserveAddress(tb)
	_, serverPort, _ := net.SplitHostPort(p.address)
	config := fmt.Sprintf(`[databases]
* = host=127.0.0.1 port=%s user=test
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = any
pool_mode = transaction
server_round_robin = 1
server_idle_timeout = 2
`, serverPort, port)
	check(tb, os.WriteFile(filepath.Join(s.dir, "pgbouncer.ini"), []byte(config), 0o644))
	s.command = []string{"/usr/sbin/pgbouncer", "pgbouncer.ini"}
	s.start()
	s.awaitDatabase("pgx", postgresURL(address, "postgres"))
	return address
}

func startMariaDB(tb testing.TB) engine {
	tb.Helper()
	s := newServer(tb)
	socket := filepath.Join(s.dir, "socket")
	// Without grant tables, it needs no system database. Only the socket in its private directory reaches it.
	s.command = []string{"/usr/sbin/mariadbd", "--no-defaults", "--datadir=" + s.dir, "--socket=" + socket,
		"--skip-networking", "--skip-grant-tables"}
	s.start()
	prefix := "root@unix(" + socket + ")/"
	admin := s.awaitDatabase("mysql", prefix)
	return engine{name: "mariadb", driver: "mysql", create: func(tb testing.TB) string {
		tb.Helper()
		return prefix + createDatabase(tb, admin)
	}}
}
