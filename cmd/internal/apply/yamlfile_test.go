package apply

import (
	"strings"
	"testing"
)

func TestMistakesAreFoundFarIntoAFile(t *testing.T) {
	const entry = "  - name: t\n    partitions: 2\n    replicas: 3\n"
	before := "topics:\n" + strings.Repeat(entry, 47) // 142 lines
	for _, line := range []string{
		" retention: 1d", "   retention: 1d", "  retention: 1d", "     retention: 1d", " - name: u", "   - name: u",
		"- name: u", "    retention 1d", "    owner: 'ann", "\tretention: 1d", "    owner: *missing",
	} {
		text := before + line + "\n" + entry + entry
		_, err := YAMLDocuments(text)
		if err == nil {
			t.Errorf("%q is accepted", line)
		} else if got := YAMLMistakes(text, err); len(got) != 1 || got[0].Line != 143 {
			t.Errorf("the mistakes of %q are %v", line, got)
		}
	}
	text := before + "  - {name: u\n" + entry
	_, err := YAMLDocuments(text)
	if got := YAMLMistakes(text, err); !strings.Contains(got[0].Text, "the bracket on line 143") {
		t.Errorf("the mistakes of an open bracket are %v", got)
	}
}

func TestVersionDirectives(t *testing.T) {
	for text, want := range map[string]int{
		"%YAML 1.1\n---\na: 1":                                   1,
		"%YAML 1.2\r\n---\r\na: 1":                               1,
		"# mine\n%YAML 1.2 # new\n\n%TAG !e! tag:e:\n---\na: 1":  1,
		"%YAML 1.2\n---\na: 1\n...\n%YAML 1.2\n---\nb: 1\n---\n": 2,
	} {
		if roots, err := YAMLDocuments(text); err != nil || len(roots) != want {
			t.Errorf("%q has %d documents: %v", text, len(roots), err)
		}
	}
	if _, err := YAMLDocuments("%YAML 2.0\n---\na: 1"); err == nil {
		t.Error("an unknown version is accepted")
	}
}
