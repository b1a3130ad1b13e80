package apply

import (
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
)

// This file decides what happens to each stored grant that the files lack.
//
// A path proves little. Two teams can mount their files at one path, and one team's checkout can move.
// So apply also asks whether the grant is related to the files:
//
//	origin                  related     unrelated
//	the same name           ends        ends
//	the same path           ends        refusal
//	a possible former path  refusal     stays
//	any other               stays       stays
//
// A grant that would end, but has another origin too, also causes a refusal.

// storedGrant is a rule or a push of the cluster.
type storedGrant struct {
	name       string // from ruleName or pushName
	principal  string // empty for a push
	topic      string // from topicOf
	origins    []string
	isDeclared bool
	// isInScope means that the files could have granted it, if it has no origin.
	isInScope bool
}

func ruleName(r auth.Rule) string { return "rule " + r.String() }
func pushName(ref string) string  { return "push of " + ref }

// storedGrants leaves out those that a flag removes.
func (p *planner) storedGrants() (all []storedGrant) {
	for _, r := range p.have.rules {
		_, isDeclared := p.files.rules[r]
		if !p.revokesByFlag(r) {
			all = append(all, storedGrant{name: ruleName(r), principal: r.Principal, topic: topicOf(r.Resource),
				origins: p.have.ruleOrigins[r], isDeclared: isDeclared,
				isInScope: p.files.HasRules() && auth.RefuseWildcard(r.Principal) == nil})
		}
	}
	for _, ref := range sortedKeys(p.have.subscriptions) {
		have := p.have.subscriptions[ref]
		_, isDeclared := p.files.subscriptions[ref]
		if have.Push.URL != "" && !p.prunesSubscription(ref) {
			all = append(all, storedGrant{name: pushName(ref), topic: have.topic(), origins: have.pushOrigins(),
				isDeclared: isDeclared, isInScope: have.creator == "" && p.files.usedTopics[have.topic()]})
		}
	}
	return all
}

// verdict is the decision on a grant that the files lack.
type verdict struct {
	withdrawn []string // the origins that stand for the files
	ends      bool     // it has no other origin
	isKept    bool     // it has no origin at all, and --keep-undeclared accepts it
}

// judgeGrants decides on each grant that the files lack, and records a mistake for those that it cannot decide.
func (p *planner) judgeGrants() {
	all := p.storedGrants()
	continues := p.files.continuedOrigins(all)
	p.isNameKnown = p.options.Name != "" && slices.ContainsFunc(all, func(g storedGrant) bool {
		return slices.Contains(g.origins, p.options.Name)
	})
	deleted := p.deletedOrigins(all, continues)
	// Another team at the same path can have a rule in common with the stored files, but brings its own principals.
	mayBeOtherTeam := p.files.addPrincipal(all)
	p.verdicts = map[string]verdict{}
	p.hasOtherGrants = map[string]bool{}
	mayKeep := p.options.KeepUndeclared
	var doubtful, shared, unknown []string
	for _, g := range all {
		if g.isDeclared {
			continue
		}
		var own, others []string
		isDoubtful := false
		for _, origin := range g.origins {
			isSamePath := p.options.Name == "" && p.files.includes(origin)
			mayBeOwn := p.mayBeOwnPath(origin) || deleted[origin] != notDeleted
			isRelated := mayBeOwn && (continues(origin) || deleted[origin] == deletedFromCheckout || p.files.isRelated(g))
			isSameName := p.options.Name != "" && origin == p.options.Name
			isOwnPath := isSamePath && origin != streamOrigin && isRelated && (!mayBeOtherTeam || p.files.isRelated(g))
			if isSameName || isOwnPath {
				own = append(own, origin)
				continue
			}
			others = append(others, origin)
			p.hasOtherGrants[origin] = true
			// The flag is no answer at the same path: two teams would share an origin, and revoke each other's grants.
			isDoubtful = isDoubtful || isSamePath || (isRelated && !mayKeep)
		}
		isUnknown := len(g.origins) == 0 && g.isInScope
		switch {
		case isDoubtful && len(own) == 0:
			doubtful = append(doubtful, g.name+", applied from "+strings.Join(others, " and "))
		case len(own) > 0 && len(others) > 0 && !mayKeep:
			shared = append(shared, g.name+", also applied from "+strings.Join(others, " and "))
		case isUnknown && !mayKeep:
			unknown = append(unknown, g.name)
		default:
			p.verdicts[g.name] = verdict{withdrawn: own, ends: len(own) > 0 && len(others) == 0, isKept: isUnknown}
		}
	}
	p.refuseGrants(doubtful, "cannot tell whether these files have granted the following, or another team's files",
		"pass --name NAME to identify these files from then on, with --keep-undeclared the first time")
	p.refuseGrants(shared, "the following have left these files, but other files, perhaps another team's, "+
		"have declared them too", "pass --keep-undeclared once")
	p.refuseGrants(unknown, "cannot tell whether these files have granted the following, which have no recorded origin "+
		"and may be another team's", "pass --keep-undeclared")
}

// continuedOrigins returns a test for the origins that hold a declared grant with a topic. Their other grants count as
// related, so that a principal can leave the files together with its topic. The files' own paths count as one origin.
func (f *Files) continuedOrigins(all []storedGrant) func(origin string) bool {
	continued := map[string]bool{}
	for _, g := range all {
		if g.isDeclared && g.topic != "" {
			for _, origin := range g.origins {
				continued[origin] = true
			}
		}
	}
	isOwnPath := func(origin string) bool { return origin != streamOrigin && f.includes(origin) }
	continuesOwnPath := slices.ContainsFunc(sortedKeys(continued), isOwnPath)
	return func(origin string) bool { return continued[origin] || (continuesOwnPath && isOwnPath(origin)) }
}

// addPrincipal reports whether the files have a rule for a principal to which their paths have granted nothing.
func (f *Files) addPrincipal(all []storedGrant) bool {
	known := map[string]bool{}
	for _, g := range all {
		if slices.ContainsFunc(g.origins, f.includes) {
			known[g.principal] = true
		}
	}
	for r := range f.rules {
		if !known[r.Principal] {
			return true
		}
	}
	return false
}

// deletion is the evidence that an origin is a file that the present checkout has lost.
type deletion int

const (
	notDeleted deletion = iota
	possiblyDeleted
	// deletedFromCheckout means that it was beside a file that these files continue, so all its grants are related.
	deletedFromCheckout
)

// deletedOrigins judges the origins at other paths. Once the cluster knows the files' name, those have been dealt with.
func (p *planner) deletedOrigins(all []storedGrant, continues func(origin string) bool) map[string]deletion {
	deleted := map[string]deletion{}
	if p.isNameKnown {
		return deleted
	}
	recorded := map[string]bool{}
	for _, g := range all {
		for _, origin := range g.origins {
			recorded[origin] = true
		}
	}
	isRecorded := func(path string) bool { return recorded[path] }
	isContinued := func(path string) bool { return recorded[path] && continues(path) }
	for origin := range recorded {
		switch {
		case p.files.includes(origin):
		case p.files.lacksFileOfCheckout(origin, isContinued):
			deleted[origin] = deletedFromCheckout
		case p.files.lacksFileOfCheckout(origin, isRecorded), p.files.mayHaveDeleted(origin):
			deleted[origin] = possiblyDeleted
		}
	}
	return deleted
}

// mayBeOwnPath reports whether an origin is a present or a possible former path of the files. Once the cluster knows
// their name, a former path has been dealt with.
func (p *planner) mayBeOwnPath(origin string) bool {
	return p.files.includes(origin) || (!p.isNameKnown && p.files.mayHaveMovedFrom(origin))
}

// replaces reports whether the files take the place of an origin in the records of the grants that they declare.
func (p *planner) replaces(origin string) bool {
	hasMoved := p.mayBeOwnPath(origin) && isMissing(origin)
	return (p.files.includes(origin) || hasMoved) && !p.hasOtherGrants[origin]
}

func (p *planner) refuseGrants(names []string, reason, howToKeep string) {
	if len(names) > 0 {
		p.found.addf(source{}, "%s:\n%s\nremove those that are yours and should end, with tapedeck acl revoke or "+
			"subscription update --push-url ''; to keep the rest, %s", reason, indented(names), howToKeep)
	}
}

// indented returns the first items of a list, one on each line.
func indented(items []string) string {
	var list problems
	for _, item := range items {
		list.addf(source{}, "%s", item)
	}
	return "  " + strings.Join(list.lines(), "\n  ")
}
