package house

import "testing"

func TestOnlyToolsMayImportTheTestkit(t *testing.T) {
	for pkg, isRefused := range map[string]bool{"cmd/internal/nodecmd": true, "bench": true, "cmd/tapedeck": true,
		"cmd/tapedeck-sim": false, "sim/apptest": false} {
		if why := refusesTestkit(pkg, module+"/internal/testkit/harness"); (why != "") != isRefused {
			t.Errorf("%s: got %q", pkg, why)
		}
	}
}
