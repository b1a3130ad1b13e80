package apply

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
)

// A grant is a rule or a push. The cluster stores the origin of each, which its API calls the source: Options.Name,
// or else the absolute path of the file. This file decides which stored origins stand for the present files.
//
// A path proves little. Two teams can mount their files at one path, and one team's checkout can move.
// So apply also compares what an origin has granted, and refuses to guess where the two disagree.

// streamOrigin is the origin of standard input and of pipes, which have no lasting path.
const streamOrigin = "(stdin)"

func originOf(path string, info os.FileInfo) (string, error) {
	if !info.Mode().IsRegular() && !info.IsDir() {
		return streamOrigin, nil
	}
	return filepath.Abs(path)
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// includes reports whether an origin is one of the files, or was deleted from one of their directories.
func (f *Files) includes(origin string) bool {
	isBelow := func(dir string) bool { return strings.HasPrefix(origin, dir+string(filepath.Separator)) }
	return f.origins[origin] || (slices.ContainsFunc(f.directoryOrigins, isBelow) && isMissing(origin))
}

// mayHaveMovedFrom reports whether a path could be the earlier one of a file: it has the same name, or is missing from
// the same directory.
func (f *Files) mayHaveMovedFrom(origin string) bool {
	mayBeRenamed := f.parents[filepath.Dir(origin)] && isMissing(origin)
	return filepath.IsAbs(origin) && (f.baseNames[filepath.Base(origin)] || mayBeRenamed)
}

// declaresTopicOf reports whether a rule is for a topic that the files declare or subscribe to. Every team has
// a topic within "*", so that does not count.
func (f *Files) declaresTopicOf(r auth.Rule) bool {
	if r.Resource == "" || r.Resource == "*" {
		return false
	}
	for name := range f.topics {
		if (auth.Rules{r}).ShowTopic(name) {
			return true
		}
	}
	for _, d := range f.subscriptions {
		if (auth.Rules{r}).ShowTopic(d.spec.topic()) {
			return true
		}
	}
	return false
}

// footprint compares the grants of an origin with the files.
type footprint struct {
	sharesGrantee bool     // the files name one of its principals, or declare one of its push subscriptions
	sharesTopic   bool     // one of its grants is for a topic of the files
	dropped       []string // its grants that the files lack, and that no flag removes
}

func (f *footprint) overlaps() bool { return f.sharesGrantee || f.sharesTopic }

// footprints returns those of the origins that could stand for the files.
func (p *planner) footprints() map[string]*footprint {
	all := map[string]*footprint{}
	of := func(origin string) *footprint {
		if all[origin] == nil && (p.files.includes(origin) || p.files.mayHaveMovedFrom(origin)) {
			all[origin] = &footprint{}
		}
		return all[origin]
	}
	for _, r := range p.have.rules {
		_, isDeclared := p.files.rules[r]
		for _, origin := range p.have.ruleOrigins[r] {
			if f := of(origin); f != nil {
				f.sharesGrantee = f.sharesGrantee || p.files.principals[r.Principal]
				f.sharesTopic = f.sharesTopic || p.files.declaresTopicOf(r)
				if !isDeclared && !p.revokesByFlag(r) {
					f.dropped = append(f.dropped, "rule "+r.String())
				}
			}
		}
	}
	for _, ref := range sortedKeys(p.have.subscriptions) {
		have := p.have.subscriptions[ref]
		if have.Push.URL == "" || of(have.pushOrigin) == nil {
			continue
		}
		f := all[have.pushOrigin]
		_, isDeclared := p.files.subscriptions[ref]
		f.sharesGrantee = f.sharesGrantee || isDeclared
		f.sharesTopic = f.sharesTopic || p.files.declaresTopicOf(auth.Rule{Resource: have.topic()})
		if !isDeclared && !p.prunesSubscription(ref) {
			f.dropped = append(f.dropped, "push of "+ref)
		}
	}
	return all
}

// findOwnOrigins decides which origins stand for the files, and records a mistake for each that might.
func (p *planner) findOwnOrigins() {
	p.ownOrigins = map[string]bool{}
	isNamed := p.options.Name != ""
	if isNamed {
		p.ownOrigins[p.options.Name] = true
	}
	all := p.footprints()
	pathsAreOwn := false
	for origin, f := range all {
		if origin != streamOrigin && p.files.includes(origin) && f.overlaps() {
			pathsAreOwn = !isNamed
		}
	}
	for _, origin := range sortedKeys(all) {
		f := all[origin]
		isIncluded := p.files.includes(origin)
		hasMoved := !isIncluded && f.overlaps() && isMissing(origin)
		switch {
		case isIncluded && pathsAreOwn && origin != streamOrigin:
			p.ownOrigins[origin] = true
		case len(f.dropped) == 0:
			p.ownOrigins[origin] = isIncluded || hasMoved // taking it over revokes nothing
		case isNamed: // a name is how the user answers the doubt below
		case isIncluded || hasMoved || f.sharesGrantee:
			p.found.addf(source{}, "cannot tell whether these files are those that were applied from %s, which "+
				"granted:\n%s\nif they are, remove those with tapedeck acl revoke or subscription update --push-url ''; "+
				"in either case, --name NAME identifies these files from then on", origin, indented(f.dropped))
		}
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
