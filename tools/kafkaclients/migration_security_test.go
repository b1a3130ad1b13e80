//go:build integration

package kafkaclients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// writeCredentials creates a token, and writes the guide's two files for the cluster old or new.
func writeCredentials(sh *shell, c *cluster, name string, grants ...string) (token string) {
	token = strings.TrimSpace(must(c.CLI().Run(c.context(), "token create mirror", "")))
	for _, grant := range grants {
		must(c.CLI().Run(c.context(), "acl grant mirror "+grant, ""))
	}
	placeholders := strings.NewReplacer("TOKEN", token, "ca.crt", c.Security.CAFile())
	blocks := codeBlocks("guides/kafka-migration.md", "properties")
	for i, suffix := range []string{".properties", ".kcat"} {
		check(c.t, os.WriteFile(filepath.Join(sh.dir, name+suffix), []byte(placeholders.Replace(blocks[i])), 0o600))
	}
	return token
}

// Each cluster has its own CA and token. The token of the target has only the permissions in the guide.
func TestIntegrationMigrationWithSecurity(t *testing.T) {
	const (
		all      = "publish,consume,manage "
		finish   = " &\nuntil kafka-migrate.sh verify; do sleep 2; done; kill $!; wait $! || true; cat mm2.log\n"
		asMember = " -G billing -X auto.offset.reset=error -e -q orders"
	)
	target := start(t, true)
	source := launch(t, true)
	sh := startMirrorShell(side{cluster: target})
	tokens := []string{
		writeCredentials(sh, source, "old", all+"*"),
		writeCredentials(sh, target, "new", all+"orders", all+"mm2-*", all+"heartbeats", all+"old.*",
			"consume group:billing", "consume group:old-mm2"),
	}
	check(t, source.CLI().RunAll(source.context(), "topic create orders --partitions 1"))
	sh.run("export TOPICS=orders OLD=" + source.bootstrap() + " NEW=" + target.bootstrap())
	sh.run("echo first | kcat -F old.kcat -b $OLD -P -t orders")
	sh.run("kcat -F old.kcat -b $OLD -G billing -X auto.offset.reset=earliest -e orders")
	sh.run("echo second | kcat -F old.kcat -b $OLD -P -t orders")

	output := sh.run("kafka-migrate.sh copy" + finish + "kafka-migrate.sh cut-over")
	contains(t, sh.run("kcat -F new.kcat -b $NEW"+asMember), "second")

	sh.run("echo third | kcat -F new.kcat -b $NEW -P -t orders")
	output += sh.run("kafka-migrate.sh copy-back" + finish + "kafka-migrate.sh cut-back")
	contains(t, sh.run("kcat -F old.kcat -b $OLD"+asMember), "third")

	for _, token := range tokens {
		if strings.Contains(output, token) {
			t.Error("the output or MirrorMaker's log contains a token")
		}
	}
}

func TestIntegrationMigrationPassesClientSettingsToMirrorMaker(t *testing.T) {
	const settings = "# comment \\\r\n\r\n  a=1 \\\r\n  #2\r\nb=C:\\\\\r\nbootstrap.servers=other"
	output, _, err := runWithStubs(t, "set -e; printf %s '"+settings+`' >new.properties
		umask 022; touch mm2.properties; kafka-migrate.sh copy; cat mm2.log; ls -l mm2.properties`)
	check(t, err)
	const want = "new.a=1 \\\n#2\nnew.b=C:\\\\\nnew.bootstrap.servers=other\n"
	rest, ok := strings.CutPrefix(output, want)
	if !ok {
		t.Errorf("the settings do not start with %q:\n%s", want, output)
	}
	contains(t, rest, "new.bootstrap.servers = new", "-rw-------")
}
