//go:build integration

package main

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// storedCluster is a cluster of real processes on one store, given as a directory or an S3 URL.
type storedCluster struct {
	shell
	store, data string
	addresses   []string
	processes   []*exec.Cmd
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startStoredCluster(t *testing.T, nodes int, store string) *storedCluster {
	addresses := unusedAddresses(t, nodes)
	c := &storedCluster{shell: shell{t, addresses[0]}, store: store, data: t.TempDir(), addresses: addresses}
	t.Cleanup(c.stop)
	c.start()
	return c
}

func (c *storedCluster) start() {
	var peers []string
	for i, address := range c.addresses {
		peers = append(peers, fmt.Sprintf("n%d=%s", i+1, address))
	}
	for i, address := range c.addresses {
		id := fmt.Sprint("n", i+1)
		cmd := exec.Command("../../bin/tapedeck", "serve", "--id", id, "--listen", address, "--peers",
			strings.Join(peers, ","), "--data", filepath.Join(c.data, id), "--push-allow", "loopback")
		if c.store != "" {
			cmd.Args = append(cmd.Args, "--object-store", c.storeURL())
		}
		must(c.t, cmd.Start())
		c.processes = append(c.processes, cmd)
	}
	c.ok("", "cluster wait")
}

func (c *storedCluster) stop() {
	for _, cmd := range c.processes {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	c.processes = nil
}

func (c *storedCluster) id() string { return strings.TrimSpace(c.ok("", "cluster id")) }

func (c *storedCluster) storeURL() string {
	if strings.HasPrefix(c.store, "s3://") {
		return c.store
	}
	return "file://" + c.store
}

func (c *storedCluster) restore(flags string) string {
	return "restore --from " + c.storeURL() + " " + flags
}

func awaitTrue(t *testing.T, what string, holds func() bool) {
	t.Helper()
	deadline := time.After(time.Minute)
	for !holds() {
		select {
		case <-deadline:
			t.Fatal("timed out waiting until " + what)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// publishAndSave publishes messages to the topic orders, waits until BACKUP-END is end, and returns them.
func (c *storedCluster) publishAndSave(prefix string, count, end int) (messages string) {
	for i := range count {
		messages += fmt.Sprintln(prefix, i)
		c.ok(fmt.Sprintln(prefix, i), "pub orders")
	}
	saved := regexp.MustCompile(fmt.Sprintf(`"backup_?[eE]nd":\s*"%d"`, end))
	awaitTrue(c.t, fmt.Sprint("BACKUP-END is ", end), func() bool {
		out, _ := c.run("", "topic", "get", "orders", "--json")
		return saved.MatchString(out)
	})
	return messages
}

func (c *storedCluster) expectMessages(want string) {
	c.t.Helper()
	out := c.ok("", fmt.Sprint("sub orders/check --create --max ", strings.Count(want, "\n")))
	if got := regexp.MustCompile(`(?m)^.*\t`).ReplaceAllString(out, ""); !strings.Contains(got, want) {
		c.t.Errorf("got messages:\n%s\nwant:\n%s", got, want)
	}
}

// objectsIn lists the keys below a directory of a store.
func objectsIn(dir string) (keys []string) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(key string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !strings.HasPrefix(key, ".") {
			keys = append(keys, key)
		}
		return nil // objects may be deleted meanwhile
	})
	return keys
}

// copyObjects copies the objects that still exist, and reports whether all did.
func copyObjects(t *testing.T, from, to string, keys []string) (complete bool) {
	complete = true
	for _, key := range keys {
		data, err := os.ReadFile(filepath.Join(from, key))
		if err != nil {
			complete = false
			continue
		}
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(to, key)), 0o750))
		must(t, os.WriteFile(filepath.Join(to, key), data, 0o600))
	}
	return complete
}

const createOrders = "topic create orders --partitions 1 --local-retention 1s"

func TestIntegrationASubscriptionThatNeedsTheStoreIsBlocked(t *testing.T) {
	t.Parallel()
	c := startStoredCluster(t, 1, t.TempDir())
	c.ok("", createOrders+" --replicas 1")
	c.ok("", "subscription create orders/s")
	c.publishAndSave("m", 3, 3)
	evicted := regexp.MustCompile(`"local_?[sS]tart":\s*"3"`)
	awaitTrue(t, "the messages are evicted", func() bool {
		return evicted.MatchString(c.ok("", "topic get orders --json"))
	})
	c.stop()
	c.store = ""
	c.start()
	consumer := exec.Command("../../bin/tapedeck", "sub", "orders/s", "--follow", "--server", c.server)
	must(t, consumer.Start())
	c.processes = append(c.processes, consumer)
	awaitTrue(t, "the state is blocked", func() bool {
		out, code := c.run("", "subscription", "list") // incomplete until the restarted node leads again
		return code == 0 && strings.Contains(out, "blocked")
	})
	c.ok("", "subscription get orders/s", "only in the object store")
}

func TestIntegrationRestoreAfterARollback(t *testing.T) {
	t.Parallel()
	c := startStoredCluster(t, 3, t.TempDir())
	c.ok("", createOrders)
	want := "before\n"
	c.ok(want, "pub orders")
	c.stop()
	cold := t.TempDir()
	must(t, os.CopyFS(cold, os.DirFS(c.data)))
	c.start()
	c.ok("", "topic create undone")
	undone := want + c.publishAndSave("undone", 30, 31)
	c.stop()

	c.data = cold
	c.start()
	want += c.publishAndSave("after", 5, 6)
	c.stop()

	mistake := t.TempDir()
	must(t, os.CopyFS(mistake, os.DirFS(c.store)))
	restored := startStoredCluster(t, 3, c.store)
	restored.ok("", restored.restore(""))
	restored.expectMessages(want)
	restored.fails("topic get undone")
	restored.stop()

	// The manual's way back to the history that was undone.
	dirs, _ := filepath.Glob(filepath.Join(mistake, "*", "*", "undone"))
	for _, dir := range dirs {
		manifests := filepath.Join(filepath.Dir(dir), "manifest")
		must(t, os.RemoveAll(manifests))
		must(t, os.Rename(dir, manifests))
	}
	restored = startStoredCluster(t, 3, mistake)
	restored.ok("", restored.restore(""))
	restored.expectMessages(undone)
}

func TestIntegrationRestoreOfAStoreCopiedWhileItChanged(t *testing.T) {
	t.Parallel()
	c := startStoredCluster(t, 1, t.TempDir())
	c.ok("", createOrders+" --replicas 1")
	want := c.publishAndSave("listed", 5, 5)
	awaitTrue(t, "the catalog is saved", func() bool {
		catalogs, _ := filepath.Glob(filepath.Join(c.store, "*", "000000000001", "manifest", "*"))
		info, err := os.Stat(strings.Join(catalogs, ""))
		return err == nil && info.Size() > 50
	})
	// The copy reaches the partition's objects after its manifest was replaced.
	var listed []string
	copied, first := t.TempDir(), 0
	awaitTrue(t, "the catalog is copied", func() bool {
		listed = objectsIn(c.store)
		first = slices.IndexFunc(listed, func(key string) bool { return strings.Contains(key, "/data/") })
		return copyObjects(t, c.store, copied, listed[:first])
	})
	c.publishAndSave("later", 1, 6)
	awaitTrue(t, "the partition's manifest is replaced", func() bool {
		manifests, _ := filepath.Glob(filepath.Join(c.store, "*", "000000001024", "manifest", "*"))
		return len(manifests) == 1
	})
	if copyObjects(t, c.store, copied, listed[first:]) {
		t.Fatal("the copy is complete")
	}
	c.stop()

	restored := startStoredCluster(t, 1, copied)
	restored.fails(restored.restore("--take-ownership"), "orders/0: the backup has no manifest",
		"recovered offsets 0 to 4", "ownership was not taken")
	restored.expectMessages(want)
	restored.fails(restored.restore("--take-ownership --accept-warnings"), "owned by this cluster", "may be incomplete")
}

func TestIntegrationRestoreAdviceWorksWithAPushSubscription(t *testing.T) {
	t.Parallel()
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer endpoint.Close()
	c := startStoredCluster(t, 1, t.TempDir())
	c.ok("", createOrders+" --replicas 1")
	c.ok("", "subscription create orders/hook --mode shared --push-url "+endpoint.URL)
	c.publishAndSave("m", 1, 1)
	awaitTrue(t, "the subscription is saved", func() bool {
		manifests, _ := filepath.Glob(filepath.Join(c.store, "*", "*", "manifest", "*"))
		groups, named := map[string]bool{}, false
		for _, file := range manifests {
			data, _ := os.ReadFile(file)
			groups[filepath.Dir(file)] = true
			named = named || strings.Contains(string(data), "hook")
		}
		return named && len(groups) >= 3 // the catalog, the partition and the coordinator
	})
	c.stop()

	restored := startStoredCluster(t, 1, c.store)
	restored.fails(restored.restore("--take-ownership"), "ownership was not taken", "no loss of messages")
	report, _ := restored.run("", strings.Fields(restored.restore(""))...)
	advice := regexp.MustCompile(`repeat with (.*) once the source`).FindStringSubmatch(report)
	if advice == nil || strings.Contains(report, "may be incomplete") {
		t.Fatal(report)
	}
	restored.fails(restored.restore(advice[1]), "owned by this cluster", "orders/hook posts nothing")
}

func TestIntegrationRestoreOfARestore(t *testing.T) {
	t.Parallel()
	a := startStoredCluster(t, 1, t.TempDir())
	a.ok("", createOrders+" --replicas 1")
	want, idA := a.publishAndSave("a", 3, 3), a.id()
	a.stop()
	b := startStoredCluster(t, 1, a.store)
	b.ok("", b.restore(""))
	want += b.publishAndSave("b", 2, 5)
	idB := b.id()
	b.stop()

	c := startStoredCluster(t, 1, a.store)
	c.ok("", c.restore("--source "+idB), idA+" is not owned")
	c.fails(c.restore("--take-ownership --source "+idA), "take ownership of it first")
	c.ok("", c.restore("--take-ownership --source "+idB), "owned by this cluster", idA+" is not owned")
	c.expectMessages(want)
	c.ok("", "topic delete orders --force")
	onlyMarker := func(id string) func() bool {
		return func() bool { return len(objectsIn(filepath.Join(a.store, id))) == 1 }
	}
	awaitTrue(t, "the source's objects are deleted", onlyMarker(idB))
	if onlyMarker(idA)() {
		t.Fatal("the objects of a cluster that is not owned were deleted")
	}
	if out := c.ok("", c.restore("--take-ownership --source "+idA)); strings.Contains(out, "not owned") {
		t.Errorf("the report still names an earlier source:\n%s", out)
	}
	awaitTrue(t, "the earlier source's objects are deleted", onlyMarker(idA))
}
