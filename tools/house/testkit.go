package house

import (
	"slices"
	"strings"
)

const testkit = "internal/testkit"

// testkitUsers are the trees outside the product. The package bench itself is part of the tapedeck command.
var testkitUsers = []string{testkit, "sim", "cmd/tapedeck-sim", "web/playground", "tools", "node/livetest",
	"bench/internal/workload", "bench/suite", "bench/physical", "bench/peers"}

// refusesTestkit keeps the test harnesses out of the product, even where the lattice allows all of internal.
func refusesTestkit(pkg, imported string) string {
	isUser := slices.ContainsFunc(testkitUsers, func(tree string) bool { return strings.HasPrefix(pkg+"/", tree+"/") })
	if isUser || !strings.HasPrefix(imported, module+"/"+testkit+"/") {
		return ""
	}
	return "product packages must not import the test harnesses; move what both need to internal"
}
