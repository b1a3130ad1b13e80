package capacity

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestUsageKeepsTheFullestResource(t *testing.T) {
	var u Usage
	for _, step := range []struct {
		resource   string
		used, size int64
		want       Use
	}{
		{"a", 1, 4, Use{0.25, ""}},
		{"d", 3, 4, Use{0.75, "d"}},
		{"b", 2, 4, Use{0.75, "d"}},
		{"c", 6, 8, Use{0.75, "c"}},
		{"unlimited", 9, 0, Use{0.75, "c"}},
	} {
		u.Note(GroupMembers, step.resource, step.used, step.size)
		if u[GroupMembers] != step.want {
			t.Errorf("after %s: %+v, want %+v", step.resource, u[GroupMembers], step.want)
		}
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// sources returns the text of the Go files below a directory of the module, without tests.
func sources(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS("../.."), dir, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			files[path] = read(t, filepath.Join("../..", path))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestEveryLimitIsMeasuredAndDocumented(t *testing.T) {
	_, manual, _ := strings.Cut(read(t, "../../docs/reference/limits.md"), "### What fills up")
	measured := map[string]bool{} // by the constant's name in lower case
	note := regexp.MustCompile(`[nN]ote\(capacity\.(\w+),`)
	for _, dir := range []string{"core", "node"} {
		for _, text := range sources(t, dir) {
			for _, match := range note.FindAllStringSubmatch(text, -1) {
				measured[strings.ToLower(match[1])] = true
			}
		}
	}
	for limit := range new(Usage).All {
		if !measured[strings.ReplaceAll(limit.String(), "_", "")] {
			t.Errorf("nothing measures limit %d (%s), so its metric would always be 0", limit, limit)
		}
		if !strings.Contains(manual, "`"+limit.String()+"`") {
			t.Errorf("the limits page does not list %s", limit)
		}
	}
}

// notices has an entry for each refusal in a file: its Limit, its own metric, or why it needs neither.
var notices = map[string][]any{
	"core/auth/change.go":                    {Quotas, Tokens, Rules, PrincipalRules},
	"core/kafka/consumergroup/consumers.go":  {GroupMembers, "patterns depend on the application"},
	"core/kafka/consumergroup/membership.go": {GroupMembers},
	"core/kafka/consumergroup/room.go":       {"tapedeck_consumer_groups_used_ratio", "the same, for a principal"},
	"core/damage.go":                         {DiskBytes},
	"core/internal/schedule/pending.go":      {ScheduledMessages, ScheduledBytes, ScheduledMessages},
	"core/meta/cleanup.go":                   {Topics},
	"core/meta/members.go":                   {Nodes},
	"core/meta/options.go":                   {LabelBytes},
	"core/meta/push.go":                      {PushSubscriptions},
	"core/meta/share_groups.go":              {ShareSubscriptions, GroupConfigBytes},
	"core/meta/size.go":                      {"tapedeck_subscriptions_limit_used_ratio"},
	"core/meta/subscription.go":              {Subscriptions},
	"core/meta/topic.go":                     {Topics, Partitions},
	"core/partition/transfer.go":             {"a redrive of the whole topic still works"},
	"core/subscription/bury.go":              {"it passes when the other dead letters are stored"},
	"core/subscription/state/kept.go":        {SubscriptionSnapshots},
}

// Throttling is left out, except at the catalog's limits: a retry overcomes it.
func TestEveryRefusalForLackOfRoomHasANotice(t *testing.T) {
	refusal := regexp.MustCompile(
		`Errorf\(model\.ResourceExhausted|return (full|limitReached)\(|refuse\(call\.ReasonGroupFull`)
	for path, text := range sources(t, "core") {
		if found := len(refusal.FindAllString(text, -1)); found != len(notices[path]) {
			t.Errorf("%s has %d refusals for lack of room and %d notices; give a new limit a Limit, and list it here",
				path, found, len(notices[path]))
		}
	}
}
