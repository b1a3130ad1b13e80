package main

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

//go:embed internal/mutant/mutant.go
var mutantSource []byte

// systemPackages reach real files, sockets or processes. A package that imports one is never
// mutated, because a mutant could delete the wrong file or contact the wrong host.
var systemPackages = []string{"os", "os/exec", "net", "net/http", "syscall"}

// workspace is a temporary directory with a copy of the checkout. Everything is built and run
// there: failing tests write to their testdata, and the checkout may change during a long run.
type workspace struct {
	temp   string
	root   string // of the copy
	module string
}

func newWorkspace(ctx context.Context, checkout, temp string) (*workspace, error) {
	w := &workspace{temp: temp, root: filepath.Join(temp, "src")}
	err := fs.WalkDir(os.DirFS(checkout), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == "bin" || name == ".git" || d.Name() == "node_modules"):
			return fs.SkipDir
		case !d.Type().IsRegular() || name == ".git":
			return nil
		}
		data, err := os.ReadFile(filepath.Join(checkout, name))
		if err != nil {
			return err
		}
		return writeFile(filepath.Join(w.root, name), data)
	})
	if err != nil {
		return nil, err
	}
	module, err := w.goCommand(ctx, "list", "-m")
	w.module = strings.TrimSpace(string(module))
	return w, err
}

func writeFile(name string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return os.WriteFile(name, data, 0o600)
}

// goCommand runs the go command. With -trimpath, all copies share the build cache.
func (w *workspace) goCommand(ctx context.Context, verb string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "go", append([]string{verb, "-trimpath", "-buildvcs=false"}, args...)...)
	cmd.Dir, cmd.Stderr = w.root, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w\n%s", verb, err, &stderr)
	}
	return out, nil
}

// listedPackage is an entry of go list.
type listedPackage struct {
	ImportPath, Export string
	GoFiles, Imports   []string
}

// mutations lists all mutations of the program's packages in or below the directories.
func (w *workspace) mutations(ctx context.Context, program string, directories []string) ([]mutation, error) {
	out, err := w.goCommand(ctx, "list", "-deps", "-export", "-json=ImportPath,Export,GoFiles,Imports", program)
	if err != nil {
		return nil, err
	}
	exports, files := map[string]string{}, token.NewFileSet()
	config := &types.Config{Importer: importer.ForCompiler(files, "gc", func(pkg string) (io.ReadCloser, error) {
		return os.Open(exports[pkg])
	})}
	var all []mutation
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); { // dependencies come first
		var p listedPackage
		if err := list.Decode(&p); err != nil {
			return nil, err
		}
		exports[p.ImportPath] = p.Export
		inside := func(dir string) bool { return strings.HasPrefix(p.ImportPath+"/", w.module+"/"+dir+"/") }
		imported := func(pkg string) bool { return slices.Contains(p.Imports, pkg) }
		if !slices.ContainsFunc(directories, inside) || slices.ContainsFunc(systemPackages, imported) {
			continue
		}
		sources, err := w.parse(p, files, config)
		if err != nil {
			return nil, err
		}
		for _, s := range sources {
			if path.Base(s.path) != "audit.go" { // checks that only the simulator runs
				all = append(all, s.mutations()...)
			}
		}
	}
	return all, nil
}

func (w *workspace) parse(p listedPackage, files *token.FileSet, config *types.Config) (sources []*source, err error) {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	var trees []*ast.File
	for _, name := range p.GoFiles {
		s := &source{path: path.Join(strings.TrimPrefix(p.ImportPath, w.module+"/"), name), info: info}
		if s.text, err = os.ReadFile(filepath.Join(w.root, s.path)); err != nil {
			return nil, err
		}
		if s.syntax, err = parser.ParseFile(files, s.path, s.text, parser.SkipObjectResolution); err != nil {
			return nil, err
		}
		s.file = files.File(s.syntax.Pos())
		sources, trees = append(sources, s), append(trees, s.syntax)
	}
	_, err = config.Check(p.ImportPath, files, trees, info)
	return sources, err
}

// overlay writes the mutations and returns the build flag that applies them. Tests that read
// source files still see the original text.
func (w *workspace) overlay(mutations []mutation) (string, error) {
	files := rewrite(mutations, w.module+"/mutant")
	files["mutant/mutant.go"] = mutantSource
	replace := map[string]string{}
	for name, text := range files {
		replace[name] = filepath.Join(w.temp, "overlay", name)
		if err := writeFile(replace[name], text); err != nil {
			return "", err
		}
	}
	config, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(w.temp, "overlay.json")
	return "-overlay=" + name, writeFile(name, config)
}

// goTests builds the tests of the packages and returns a trial for each test function.
func (w *workspace) goTests(ctx context.Context, overlay string, patterns []string) ([]*trial, error) {
	const withTests = "-f={{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}"
	packages, err := w.goCommand(ctx, "list", append([]string{withTests}, patterns...)...)
	if err != nil {
		return nil, err
	}
	var trials []*trial
	for i, pkg := range strings.Fields(string(packages)) {
		binary, dir := filepath.Join(w.temp, fmt.Sprint(i, ".test")), strings.TrimPrefix(pkg, w.module+"/")
		if _, err := w.goCommand(ctx, "test", overlay, "-c", "-vet=off", "-ldflags=-s", "-o", binary, pkg); err != nil {
			return nil, err
		}
		list := exec.CommandContext(ctx, binary, "-test.list=^(Test|Fuzz|Example)")
		list.Dir = filepath.Join(w.root, dir)
		names, err := list.Output()
		if err != nil {
			return nil, fmt.Errorf("listing the tests of %s: %w", dir, err)
		}
		for name := range strings.FieldsSeq(string(names)) {
			trials = append(trials, &trial{name: dir + " " + name, dir: dir,
				command: []string{binary, "-test.failfast", "-test.run=^" + name + "$"}})
		}
	}
	return trials, nil
}
