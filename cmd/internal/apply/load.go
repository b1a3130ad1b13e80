package apply

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/auth"
)

// Files are the resources that a set of files declares. Each is valid by itself.
type Files struct {
	topics        map[string]declared[topic]
	subscriptions map[string]declared[subscription]
	rules         map[auth.Rule]source
	quotas        map[string]declared[auth.Quota]
	usedTopics    map[string]bool   // that are declared or subscribed to
	principals    map[string]bool   // that a rule or a quota names
	sections      map[string]source // where each first appears, even if it is empty
	blank         []source          // the files without a section

	// See origin.go.
	origins, baseNames, parents map[string]bool
	directoryOrigins            []string
	places                      []place
	ruleOrigins                 map[auth.Rule][]string
}

func (f *Files) has(section string) bool {
	_, ok := f.sections[section]
	return ok
}

// HasRules reports whether a file has the section rules.
func (f *Files) HasRules() bool { return f.has(grants.section) }

// Stdin is the path that stands for standard input.
const Stdin = "-"

// Load reads files, and the .yaml and .yml files below directories. Its error lists the mistakes with their lines.
func Load(paths []string, stdin io.Reader) (*Files, error) {
	l := loader{Files: Files{
		topics:        map[string]declared[topic]{},
		subscriptions: map[string]declared[subscription]{},
		rules:         map[auth.Rule]source{},
		quotas:        map[string]declared[auth.Quota]{},
		usedTopics:    map[string]bool{},
		principals:    map[string]bool{},
		sections:      map[string]source{},
		origins:       map[string]bool{},
		parents:       map[string]bool{},
		baseNames:     map[string]bool{},
		ruleOrigins:   map[auth.Rule][]string{},
	}}
	for _, path := range paths {
		if path == Stdin {
			l.read("stdin", streamOrigin, stdin)
		} else {
			l.visit(path, true)
		}
	}
	// With --prune, a wrong path or a failed generator would otherwise delete everything.
	if len(l.sections) == 0 && len(l.found) == 0 {
		l.found.addf(source{file: strings.Join(paths, ", ")}, "found no section %s; a directory needs .yaml or .yml files",
			strings.Join(sectionNames, ", "))
	}
	if err := l.found.err(); err != nil {
		return nil, err
	}
	return &l.Files, nil
}

var sectionNames = []string{topics.section, subscriptions.section, grants.section, quotas.section}

type loader struct {
	Files
	found       problems
	directories []os.FileInfo // those that were visited
	origin      string        // of the file that is being read
}

// visit follows symbolic links, because --prune would delete the resources of a skipped file.
func (l *loader) visit(path string, isNamed bool) {
	isYAML := slices.Contains([]string{".yaml", ".yml"}, strings.ToLower(filepath.Ext(path)))
	var origin string
	info, err := os.Stat(path)
	if err == nil {
		origin, err = originOf(path, info)
	}
	switch {
	case err != nil:
	case info.IsDir():
		l.directoryOrigins = append(l.directoryOrigins, origin)
		err = l.visitDirectory(path, info)
	case isNamed || isYAML:
		var file *os.File
		if file, err = os.Open(path); err == nil {
			l.read(path, origin, file)
			_ = file.Close()
		}
	}
	if err != nil {
		l.found.addf(source{}, "%v", err)
	}
}

func (l *loader) visitDirectory(path string, info os.FileInfo) error {
	if slices.ContainsFunc(l.directories, func(seen os.FileInfo) bool { return os.SameFile(seen, info) }) {
		return nil
	}
	l.directories = append(l.directories, info)
	entries, err := os.ReadDir(path)
	for _, entry := range entries {
		// This leaves out .github, editors' files, and the second copy in a mounted ConfigMap.
		if !strings.HasPrefix(entry.Name(), ".") {
			l.visit(filepath.Join(path, entry.Name()), false)
		}
	}
	return err
}

func (l *loader) read(name, origin string, r io.Reader) {
	l.origin = origin
	l.origins[origin] = true
	l.parents[filepath.Dir(origin)] = true
	l.baseNames[filepath.Base(origin)] = true
	l.addPlace(origin)
	text, err := cli.ReadText(r)
	if err != nil {
		l.found.addf(source{file: name}, "%v", err)
		return
	}
	p := newParser(name, text, &l.found)
	isBlank := true
	for _, document := range p.documents() {
		for _, e := range p.entries(document) {
			if IsYAMLExtension(e.key) {
				continue
			}
			isBlank = false
			l.readSection(p, e)
		}
	}
	if isBlank {
		l.blank = append(l.blank, source{file: name})
	}
}

func (l *loader) readSection(p *parser, e entry) {
	switch e.key {
	case topics.section:
		readList(p, &topics, e.value, l.addTopic)
	case subscriptions.section:
		readList(p, &subscriptions, e.value, l.addSubscription)
	case grants.section:
		readList(p, &grants, e.value, l.addGrant)
	case quotas.section:
		readList(p, &quotas, e.value, l.addQuota)
	default:
		p.unknown(e, "section", sectionNames)
		return
	}
	if _, ok := l.sections[e.key]; !ok {
		l.sections[e.key] = source{file: p.file, line: e.line}
	}
}

// readList passes each resource of a section to add, unless one of its fields cannot be read.
func readList[R any](p *parser, k *kind[R], list *yaml.Node, add func(declared[R])) {
	for _, item := range p.items(k.section, list) {
		before := len(*p.found)
		d := declared[R]{spec: k.defaults, at: source{file: p.file, line: item.Line, lines: map[string]int{}}}
		for _, e := range p.entries(item) {
			f, ok := k.field(e.key)
			if !ok {
				p.unknown(e, "field of a "+k.noun, k.fieldNames())
				continue
			}
			d.at.lines[f.name] = e.line
			text, err := p.scalar(e.value, f.value.isList)
			if err == nil {
				err = f.value.set(&d.spec, text)
			}
			if err != nil {
				p.found.addf(d.at.of(f.name), "%s: %v", f.name, err)
			}
		}
		for _, f := range k.fields {
			if f.role == required && !d.at.has(f.name) && len(*p.found) == before {
				p.found.addf(d.at, "a %s needs the field %s", k.noun, f.name)
			}
		}
		if len(*p.found) == before {
			add(d)
		}
	}
}

func (l *loader) addTopic(d declared[topic]) {
	if err := d.spec.validate(); err != nil {
		l.found = append(l.found, topics.refusal(d.at, err))
	}
	l.usedTopics[d.spec.name] = true
	addOnce(l, l.topics, topics.noun, d.spec.name, d)
}

func (l *loader) addSubscription(d declared[subscription]) {
	d.spec.loadPush(d.at, &l.found)
	d.spec.pushOrigin = l.origin
	if err := d.spec.validate(); err != nil {
		l.found = append(l.found, subscriptions.refusal(d.at, err))
	}
	l.usedTopics[d.spec.topic()] = true
	addOnce(l, l.subscriptions, subscriptions.noun, d.spec.ref, d)
}

// addGrant accepts a repeated rule, because two copies cannot contradict each other.
func (l *loader) addGrant(d declared[grant]) {
	l.principals[d.spec.Principal] = true
	if len(d.spec.permissions) == 0 {
		if d.spec.Resource != "" {
			l.found.addf(d.at.of("resource"), "permissions: [] cannot have a resource, because --revoke-undeclared "+
				"would revoke on every resource; remove the resource, and declare the rules that should stay")
		}
		// Every principal that can have a rule can have this one.
		if err := (auth.Rule{Principal: d.spec.Principal, Permission: auth.KafkaRead, Resource: "*"}).Validate(); err != nil {
			l.found = append(l.found, grants.refusal(d.at, err))
		}
	}
	for _, r := range d.spec.rules() {
		if err := r.Validate(); err != nil {
			l.found = append(l.found, grants.refusal(d.at, err))
			return
		}
		l.rules[r] = d.at
		if !slices.Contains(l.ruleOrigins[r], l.origin) {
			l.ruleOrigins[r] = append(l.ruleOrigins[r], l.origin)
		}
	}
}

func (l *loader) addQuota(d declared[auth.Quota]) {
	change := auth.Change{Op: auth.SetQuota, Quota: d.spec}
	if err := change.Validate(); err != nil {
		l.found = append(l.found, quotas.refusal(d.at, err))
	}
	if d.spec.Principal != auth.DefaultQuota {
		l.principals[d.spec.Principal] = true
	}
	addOnce(l, l.quotas, quotas.noun, d.spec.Principal, d)
}

func addOnce[R any](l *loader, all map[string]declared[R], noun, name string, d declared[R]) {
	if first, ok := all[name]; ok {
		l.found.addf(d.at, "%s %q is already declared at %s", noun, name, first.at)
		return
	}
	all[name] = d
}
