package scenarios

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/sim"
	"github.com/tapedeck/tapedeck/tools/released"
)

func TestReleasedScenarioLanguage(t *testing.T) {
	var current []string
	for kind, names := range map[string][]string{
		"command": sim.Commands(), "option": sim.Knobs(), "strike": sim.StrikeKinds(), "argument": argumentNames(t),
	} {
		for _, name := range names {
			current = append(current, kind+" "+name)
		}
	}
	released.Check(t, "scenarios", current)
}

// argumentNames finds the named arguments in the simulator's source, because
// commands read them without declaring them. An argument that is read in a
// command's own file is listed a second time with that command.
func argumentNames(t *testing.T) (names []string) {
	files, err := filepath.Glob("../sim/*.go")
	if err != nil {
		t.Fatal(err)
	}
	read := regexp.MustCompile(`\bc\.(?:num|str|duration|choice)\("([a-z_]+)"`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range read.FindAllStringSubmatch(string(source), -1) {
			names = append(names, match[1])
			if command, ok := strings.CutPrefix(filepath.Base(file), "cmd_"); ok {
				names = append(names, match[1]+" of "+strings.TrimSuffix(command, ".go"))
			}
		}
	}
	return names
}
