package main

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

func expectExit(t *testing.T, command string, code int, want string) {
	t.Helper()
	var out bytes.Buffer
	got := run(t.Context(), strings.Fields(command), &cli.Stdio{Out: &out, Err: &out})
	if got != code || !strings.Contains(out.String(), want) {
		t.Errorf("%s: exit code %d, want %d and %q:\n%s", command, got, code, want, &out)
	}
}

func TestCertsCreate(t *testing.T) {
	dir := t.TempDir()
	create := "certs create --dir " + dir
	expectExit(t, create, 1, "at least one")
	expectExit(t, create+" --node n1 --renew", 1, "check --dir")
	expectExit(t, create+" --node n1 --client ../x", 1, "--client")
	expectExit(t, create+" --node n1=http://a", 1, "host name")
	expectExit(t, create+" --node n1,n1", 1, "twice")
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		t.Fatalf("failed commands left %v", entries)
	}
	expectExit(t, create+" --node n1=a.example:7070,10.0.0.1,n2=[fd00::2]:7070 --client alice", 0, "fd00::2")
	expectExit(t, create+" --node n3 --node n1", 1, "--renew")
	expectExit(t, create+" --node n3", 0, "node-n3.key")
	expectExit(t, create+" --node n1 --renew", 0, "a.example")
	expectExit(t, create+" --node n1 --renew --valid-for 9999d", 1, "outlive")
	for _, id := range []model.NodeID{"n1", "n2", "n3"} {
		files := tlsnet.NodeFiles(dir, id)
		if _, err := tlsnet.Load(tlsnet.Config{Files: files}, id, slog.Default()); err != nil {
			t.Error(err)
		}
		if info, err := os.Stat(files.Key); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", files.Key, info, err)
		}
		if slices.Contains(tlsnet.CertificateHosts(files.Cert), "10.0.0.1") != (id == "n1") {
			t.Errorf("%s has the hosts %v", id, tlsnet.CertificateHosts(files.Cert))
		}
	}
	serve := "serve --id n1 --listen 127.0.0.1:0 --peers n1=127.0.0.1:1 --data " + t.TempDir()
	expectExit(t, serve+" --tls-allow-plaintext", 2, "--tls-cert")
	n2 := tlsnet.NodeFiles(dir, "n2")
	expectExit(t, fmt.Sprint(serve, " --tls-ca ", n2.CA, " --tls-cert ", n2.Cert, " --tls-key ", n2.Key), 1, "to node n2")
	n1, alice := tlsnet.NodeFiles(dir, "n1"), tlsnet.ClientFiles(dir, "alice")
	serve = fmt.Sprint(serve, " --tls-ca ", n1.CA, " --tls-cert ", n1.Cert, " --tls-key ", n1.Key)
	expectExit(t, serve+" --tls-public-cert "+alice.Cert, 2, "given together")
	expectExit(t, serve+" --tls-public-cert "+alice.Cert+" --tls-public-key "+alice.Key, 1, "names no host")
}
