package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestTokenInPlaceOfFileIsNotPrinted(t *testing.T) {
	long := strings.Repeat("A", 26)
	for _, token := range []string{"tdk_" + long, long + long + "\n", "eyJa.b.c", long + "/" + long + "="} {
		for _, args := range [][]string{
			{"topic", "list", "--server", "127.0.0.1:1", "--token-file", token},
			{"serve", "--id", "n1", "--data", t.TempDir(), "--peers", "n1=127.0.0.1:1", "--admin-token-file", token,
				"--monitor-token-file", token},
		} {
			if out, code := printed(t, args...); code == 0 || strings.Contains(out, token) ||
				!strings.Contains(out, "token itself") {
				t.Errorf("%q: exit code %d: %s", token, code, out)
			}
		}
	}
}

func TestAnOperatorFindsAndEndsAPush(t *testing.T) {
	t.Parallel()
	file := configFile(t, strings.Repeat("a", 32))
	cluster := livetest.StartWith(t, 1, livetest.Options{Configure: func(c *live.Config) {
		c.Auth = &live.AuthConfig{AdminTokenFile: file}
		c.Push.Allow = []string{"127.0.0.1"}
	}})
	s, admin := shell{t, cluster.Addresses()[0]}, " --token-file "+file
	s.ok("", "acl grant ann manage,consume t"+admin)
	s.ok("", "acl grant * kafka-describe-configs t*"+admin)
	ann := " --token-file " + configFile(t, s.ok("", "token create ann"+admin))
	words := func(command string) string { return strings.Join(strings.Fields(s.ok("", command)), " ") }
	if out := words("whoami" + ann); !strings.Contains(out, "ann consume t ann manage t * kafka-describe-configs t*") {
		t.Errorf("whoami prints %s", out)
	}
	s.ok("", "topic create t --replicas 1"+ann)
	s.ok("", "subscription create t/pull"+ann)
	s.ok("", "subscription create t/hook --mode shared --push-url http://127.0.0.1:1/in?key=hunter2"+ann)
	list := words("subscription list --push" + admin)
	if !strings.Contains(list, "t/hook ann http://127.0.0.1:1/in?... ") || strings.Contains(list, "t/pull") {
		t.Errorf("the list is %s", list)
	}
	secret := configFile(t, "whsec_"+strings.Repeat("abcd", 8))
	s.ok("", "subscription update t/hook --push-secret-file "+secret+ann)
	s.ok("", "subscription update t/hook --push-secret-file="+ann)
	s.ok("", "subscription get t/hook"+ann, "unsigned")
	s.ok("", "subscription update t/hook --push-url="+admin)
	if list := words("subscription list --push" + admin); strings.Contains(list, "t/hook") {
		t.Errorf("after the push has ended, the list is %s", list)
	}
}

func TestCommandsExplainMissingAccess(t *testing.T) {
	t.Parallel()
	save := func(token string) string {
		path := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(path, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	file := save(strings.Repeat("a", 32))
	cluster := livetest.StartWith(t, 1, livetest.Options{Configure: func(c *live.Config) {
		c.Auth = &live.AuthConfig{AdminTokenFile: file}
	}})
	s, admin := shell{t, cluster.Addresses()[0]}, " --token-file "+file
	s.ok("", "acl grant ops consume dead"+admin, "ops has no token")
	s.ok("", "quota set ops --connections 50"+admin, "ops has no token")
	ops := " --token-file " + save(s.ok("", "token create ops"+admin))
	for _, principal := range []string{"ops", "cert:ann"} {
		if out := s.ok("", "acl grant "+principal+" manage dead/redrive"+admin); strings.Contains(out, "no token") {
			t.Error(out)
		}
	}
	s.ok("", "topic create dead --replicas 1"+admin)
	s.ok(`{"payload":"aGk=","attributes":{"tapedeck.dead-letter.topic":"orders"}}`, "pub dead --format jsonl"+admin)
	s.ok("", "dlq list dead"+admin, "no topic")
	s.ok("", "topic create orders --replicas 1"+admin)
	s.ok("", "dlq list dead"+ops, "waiting")
	s.fails("dlq redrive dead 0/0"+ops, `publish to "orders"`)
	s.fails("sub dead/s --create --max 1"+ops, "manage")
	s.ok("", "subscription create dead/s"+admin)
	s.ok("", "sub dead/s --create --max 1"+ops, "aGk=")

	// A sub that is going to fail neither seeks nor creates.
	s.ok("", "acl grant manager manage dead/*"+admin)
	manager := " --token-file " + save(s.ok("", "token create manager"+admin))
	s.ok("", "subscription create dead/kept --from earliest"+admin)
	s.fails("sub dead/kept --seek latest"+manager, "consume")
	s.fails("sub dead/kept --seek latest --member a/b"+admin, "member")
	s.ok("", "sub dead/kept --max 1"+admin, "aGk=")
	s.fails("sub dead/new --create"+manager, "consume")
	s.fails("sub dead/new --create --seek nonsense"+admin, "invalid seek target")
	s.fails("subscription get dead/new"+admin, "does not exist")

	s.fails("cluster wait --within 5s"+ops, "tapedeck whoami")
	s.fails("cluster wait --within 5s --token-file "+save(strings.Repeat("b", 32)), "token")
}
