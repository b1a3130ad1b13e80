//go:build integration

package deploy_test

import (
	"net/http"
	"os"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/tapedeck/tapedeck/internal/release"
	"github.com/tapedeck/tapedeck/tools/house"
)

// runDemo checks the binary's version, and runs the demo in an empty directory with an empty environment.
func runDemo(t *testing.T, binary string) {
	if got := (shell{t: t}).run(binary + " version"); !strings.HasPrefix(got, "tapedeck "+release.Number+" ") {
		t.Errorf("tapedeck version printed %q, want release %s", got, release.Number)
	}
	out := shell{t: t, dir: t.TempDir()}.run("env -i " + binary + " demo")
	if !strings.Contains(strings.ToLower(out), "replay") {
		t.Errorf("unexpected output:\n%s", out)
	}
}

// The subtests run in sequence because they share compiled packages.
func TestIntegrationInstall(t *testing.T) {
	t.Parallel()
	t.Run("deb", testDeb)
	t.Run("Dockerfile", func(t *testing.T) {
		if ignored := (shell{t: t, dir: ".."}).run("git ls-files -ci -X .dockerignore"); ignored != "" {
			t.Errorf("the build context lacks tracked files:\n%s", ignored)
		}
		build := regexp.MustCompile(`RUN (.* go build .*)`).FindStringSubmatch(readFile(t, "Dockerfile"))[1]
		shell{t: t, dir: ".."}.run(strings.ReplaceAll(build+"; /out/tapedeck --help", "/out", t.TempDir()))
	})
	t.Run("go install", func(t *testing.T) {
		dir := t.TempDir()
		shell{t: t}.run("R=" + dir + "/repo; git init -q --bare -b main $R; git -C $R fetch -q \"$PWD/..\" HEAD:main")
		// A separate module cache keeps this commit out of the user's cache.
		shell{t, dir, []string{"URL=file://" + dir + "/repo", "GIT_ALLOW_PROTOCOL=file", "GOBIN=" + dir,
			"GOMODCACHE=" + dir + "/modules", "GOFLAGS=-modcacherw -trimpath " + os.Getenv("GOFLAGS"), "CGO_ENABLED=0"},
		}.run(documented(t, "Install with Go"))
		runDemo(t, dir+"/tapedeck")
	})
}

func testDeb(t *testing.T) {
	dist, root := t.TempDir(), t.TempDir()
	shell{t: t, dir: ".."}.run("make dist PLATFORMS=linux/" + runtime.GOARCH + " DIST=" + dist)
	sh := shell{t, dist, []string{"R=" + root, "NUMBER=" + release.Number}}
	// The empty root has neither the dependencies nor a shell for the maintainer scripts.
	const dpkg = `PATH=$PATH:/usr/sbin:/sbin dpkg --root=$R --log=$R/log --force-depends,script-chrootless,not-root `
	sh.run(`test "$(sha256sum -c SHA256SUMS | wc -l)" = 2
		mkdir -p $R/var/lib/dpkg
		` + dpkg + `-i *.deb
		grep ^tapedeck: $R/etc/passwd
		test -x $R/usr/share/doc/tapedeck/deploy/kafka-migrate.sh
		test -f $R/usr/share/tapedeck/alerts.yml -a -f $R/usr/share/doc/tapedeck/docs/operations/runbook.md
		test "$(dpkg-deb -f *.deb Version)" = $NUMBER
		tar -xf tapedeck_${NUMBER}_linux_*.tar.gz
		cmp tapedeck_*/tapedeck $R/usr/bin/tapedeck
		$R/usr/bin/tapedeck-sim version`)
	archive := strings.TrimSpace(sh.run("echo $PWD/tapedeck_*/"))
	for _, manual := range []string{archive, root + "/usr/share/doc/tapedeck"} {
		readFile(t, manual+"/docs/README.md") // a directory without pages has no dead links either
		dead, err := house.Links(os.DirFS(manual))
		check(t, err)
		if len(dead) > 0 {
			t.Errorf("%s has %d dead links, such as %v", manual, len(dead), dead[0])
		}
	}
	runDemo(t, root+"/usr/bin/tapedeck")
	if out := sh.run("systemd-analyze verify --root=$R --recursive-errors=no tapedeck.service"); out != "" {
		t.Errorf("systemd-analyze: %s", out)
	}

	// Run the unit's command with the installed configuration, and then with its security settings enabled.
	node := &server{shell: sh, address: freeAddress(t)}
	local := strings.NewReplacer(" /", " "+root+"/", "=/", "="+root+"/", "127.0.0.1:7070", node.address)
	unit := local.Replace(readFile(t, root+"/usr/lib/systemd/system/tapedeck.service"))
	node.args = strings.Fields(regexp.MustCompile(`ExecStart=(.*)`).FindStringSubmatch(unit)[1])
	config := root + "/etc/tapedeck/tapedeck.yaml"
	check(t, os.WriteFile(config, []byte(local.Replace(readFile(t, config))), 0o600))
	node.start()
	awaitStatus(t, http.DefaultClient, "http://"+node.address+"/readyz", http.StatusOK)
	sh.run("tapedeck topic create orders --replicas 1 --server " + node.address)
	node.stop(syscall.SIGTERM)
	sh.run(documented(t, "Debian and systemd") + `cp secrets/* $R/etc/tapedeck
		sed -Ei 's/# ([a-z-]+: )/\1/' ` + config + "\n" + dpkg + "-i *.deb") // an upgrade keeps the edits
	node.start()
	awaitStatus(t, anonymousClient(t, dist), "https://"+node.address+"/readyz", http.StatusOK)
	awaitStatus(t, anonymousClient(t, dist), "https://"+node.address+"/v1/topics", http.StatusUnauthorized)
	adminShell(t, dist, node.address).run("tapedeck topic get orders")
	node.stop(syscall.SIGTERM)
	sh.run(dpkg + "--purge tapedeck; test ! -e $R/usr/bin/tapedeck; test -d $R/var/lib/tapedeck/journal")
}
