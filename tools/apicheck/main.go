// Command apicheck fails if a program that uses a release's public Go packages would no longer compile.
//
//	apicheck RELEASE-SOURCE
//
// It runs in the repository's root. It compares the public packages, and the fields and interface methods of the types
// that they expose. A type may move to another package, if its old name remains as an alias.
// tools/released/removed.txt lists the changes that are deliberate.
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/tools/released"
)

const module = "github.com/tapedeck/tapedeck/"

var publicPackages = []string{
	"./api/...", "./client/...", "./checker", "./node/live", "./node/livetest", "./sim/apptest", "./sim/simtest",
}

// publicTypes are outside the public packages, and programs also call their methods.
var publicTypes = map[string]string{"sim": "Options", "net/tlsnet": "Files"}

func main() {
	log.SetFlags(0)
	log.SetPrefix("apicheck: ")
	if len(os.Args) != 2 {
		log.Fatal("usage: apicheck RELEASE-SOURCE")
	}
	old, current := loadTree(os.Args[1]), loadTree(".")
	c := newComparison(current)
	for _, path := range goList(os.Args[1], "{{if ne .Name \"main\"}}{{.ImportPath}}{{end}}") {
		if !isInternal(path) {
			c.comparePackage(mustImport(old, path))
		}
	}
	for path, name := range publicTypes {
		c.compareObject(mustImport(old, module+path).Scope().Lookup(name))
	}
	isDeliberate := func(change string) bool { return released.IsRemoved("api", change) }
	if changes := slices.DeleteFunc(c.changes(), isDeliberate); len(changes) > 0 {
		log.Fatalf("these changes break programs written against the last release:\n%s", strings.Join(changes, "\n"))
	}
}

// loadTree compiles the public packages of a source tree, and returns an importer of them and their dependencies.
func loadTree(dir string) types.Importer {
	files := map[string]string{}
	for _, line := range goList(dir, "{{.ImportPath}} {{.Export}}", "-deps", "-export") {
		path, file, _ := strings.Cut(line, " ")
		files[path] = file
	}
	open := func(path string) (io.ReadCloser, error) {
		if files[path] == "" {
			return nil, fmt.Errorf("no public package depends on %s", path)
		}
		return os.Open(files[path])
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", open)
}

// goList returns the lines that go list prints for the public packages.
func goList(dir, format string, flags ...string) []string {
	cmd := exec.Command("go", slices.Concat([]string{"list", "-buildvcs=false", "-f", format}, flags, publicPackages)...)
	cmd.Dir = dir
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		log.Fatalf("list the packages in %s: %v", dir, err)
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
}

func mustImport(from types.Importer, path string) *types.Package {
	pkg, err := from.Import(path)
	if err != nil {
		log.Fatal(err)
	}
	return pkg
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }
