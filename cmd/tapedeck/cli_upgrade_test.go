package main

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestNewClusterStartsAtTheLatestVersion(t *testing.T) {
	t.Parallel()
	s := shell{t, livetest.Start(t, 1).Addresses()[0]}
	s.ok("", "topic create archive --replicas 1 --retention forever")
	s.ok("", "topic get archive", "forever")
	latest := fmt.Sprint(compat.Latest())
	s.ok("", "cluster upgrade", "already at version "+latest)
	out := strings.Fields(s.ok("", "cluster version"))
	if !strings.HasSuffix(strings.Join(out, " "), "n1 "+latest+" "+latest) {
		t.Errorf("cluster version printed %q", out)
	}
}

func TestCommandsLeaveANewerDirectoryAlone(t *testing.T) {
	dir := t.TempDir()
	identity := []byte("TADK....\x01\x00\x00\x00\x63") // format 99
	binary.LittleEndian.PutUint32(identity[4:], crc32.Checksum(identity[8:], crc32.MakeTable(crc32.Castagnoli)))
	file := filepath.Join(dir, node.IdentityFile)
	if err := os.WriteFile(file, identity, 0o600); err != nil {
		t.Fatal(err)
	}
	server := livetest.Start(t, 1).Addresses()[0]
	for _, command := range []string{
		"serve --id n1 --listen 127.0.0.1:0 --peers n1=" + server, "verify", "node rebuild --yes --server " + server,
	} {
		code, out := tapedeck(t, "", append(strings.Fields(command), "--data", dir)...)
		if code != 1 || !strings.Contains(out, "needs a newer release") || strings.Contains(out, "rebuild") {
			t.Errorf("%s: exit code %d:\n%s", command, code, out)
		}
		if after, err := os.ReadFile(file); string(after) != string(identity) {
			t.Fatalf("%s changed IDENTITY: %v", command, err)
		}
	}
}
