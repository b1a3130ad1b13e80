package apply

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A grant is a rule or a push. The cluster stores the origins of each, which its API calls sources: Options.Name,
// or else the absolute path of the file. This file compares stored origins and grants with the present files.

// streamOrigin is the origin of standard input and of pipes, which have no lasting path.
const streamOrigin = "(stdin)"

// noFileOrigin marks a push that --keep-undeclared has accepted. A rule has the empty origin for that.
const noFileOrigin = "(none)"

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

func isBelow(path, dir string) bool { return strings.HasPrefix(path, dir+string(filepath.Separator)) }

// includes reports whether an origin is one of the files, or was deleted from one of their directories.
func (f *Files) includes(origin string) bool {
	holds := func(dir string) bool { return isBelow(origin, dir) }
	return f.origins[origin] || (slices.ContainsFunc(f.directoryOrigins, holds) && isMissing(origin))
}

// mayHaveMovedFrom reports whether a path could be the earlier one of a file: it has the same name, or is missing from
// the same directory.
func (f *Files) mayHaveMovedFrom(origin string) bool {
	mayBeRenamed := f.parents[filepath.Dir(origin)] && isMissing(origin)
	return filepath.IsAbs(origin) && (f.baseNames[filepath.Base(origin)] || mayBeRenamed)
}

// place is the path of a file, split at the directory that is applied, or else at the file's own.
type place struct{ root, relative string }

func (f *Files) addPlace(origin string) {
	if origin == streamOrigin {
		return
	}
	root := filepath.Dir(origin)
	if i := slices.IndexFunc(f.directoryOrigins, func(dir string) bool { return isBelow(origin, dir) }); i >= 0 {
		root = f.directoryOrigins[i]
	}
	f.places = append(f.places, place{root, strings.TrimPrefix(origin, root)})
}

// lacksFileOfCheckout reports whether an origin is in another checkout of the files, and missing from this one.
// A directory counts as a checkout if isKnown holds for the path that one of the files would have in it.
func (f *Files) lacksFileOfCheckout(origin string, isKnown func(path string) bool) bool {
	if !filepath.IsAbs(origin) {
		return false
	}
	for below, dir := origin, filepath.Dir(origin); dir != below; below, dir = dir, filepath.Dir(dir) {
		for _, at := range f.places {
			isCheckout := dir != at.root && isKnown(filepath.Join(dir, at.relative))
			if isCheckout && isMissing(filepath.Join(at.root, strings.TrimPrefix(origin, dir))) {
				return true
			}
		}
	}
	return false
}

// mayHaveDeleted reports whether an origin could be a file that this checkout has lost. The cluster has no record of a
// file without grants, so the evidence is on the disk. Once the origin is gone, any directory may have held it.
func (f *Files) mayHaveDeleted(origin string) bool {
	if len(f.directoryOrigins) > 0 && filepath.IsAbs(origin) && isMissing(origin) {
		return true
	}
	return f.lacksFileOfCheckout(origin, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
}

// topicOf returns the topic, prefix or group of a resource. It is empty for the cluster and for a resource such as "*",
// which any two teams can share.
func topicOf(resource string) string {
	topic, _, _ := strings.Cut(resource, "/")
	if topic == "*" || strings.HasSuffix(topic, ":*") {
		return ""
	}
	return topic
}

// isRelated reports whether the files name the principal of a grant, or use or have a rule for its topic.
func (f *Files) isRelated(g storedGrant) bool {
	overlaps := func(topic string) bool {
		return topic != "" && g.topic != "" && (matchesTopic(topic, g.topic) || matchesTopic(g.topic, topic))
	}
	for topic := range f.usedTopics {
		if overlaps(topic) {
			return true
		}
	}
	for r := range f.rules {
		if overlaps(topicOf(r.Resource)) {
			return true
		}
	}
	return f.principals[g.principal]
}

func matchesTopic(pattern, topic string) bool {
	return pattern == topic || (strings.HasSuffix(pattern, "*") && Scope{pattern}.covers(topic))
}
