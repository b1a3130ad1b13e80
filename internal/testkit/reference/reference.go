// Package reference generates the command sections of docs/reference/cli.md from a kong model.
package reference

import (
	"cmp"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

const regenerate = "go test -p 1 ./cmd/tapedeck ./cmd/tapedeck-sim -run TestReference -update"

// Check returns an error if the application's section of the page is out of date. With
// update it rewrites the section instead. Flags in the list common are described once,
// not under each command that has them. So are other groups of flags that commands share.
func Check(page string, app *kong.Application, common []*kong.Flag, update bool) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	begin, end := fmt.Sprintf("<!-- begin generated: %s -->\n", app.Name), "<!-- end generated -->\n"
	before, rest, _ := strings.Cut(string(text), begin)
	got, after, found := strings.Cut(rest, end)
	want := render(app, common)
	switch {
	case !found:
		return fmt.Errorf("%s needs the lines %q and %q", page, begin, end)
	case got == want:
		return nil
	case update:
		return os.WriteFile(page, []byte(before+begin+want+end+after), 0o644)
	}
	return fmt.Errorf("%s is out of date; in the repository root, run: %s", page, regenerate)
}

// render writes an overview of all commands, and then a section for each command that has many options.
func render(app *kong.Application, common []*kong.Flag) string {
	prefix := variablePrefix(app)
	clientFlags := flagRows(common, prefix)
	sections := []section{{"client flags", "client-flags", clientFlags}}
	var overview, details strings.Builder
	var withoutClientFlags []string
	for _, cmd := range app.Leaves(true) {
		rows := append(argumentRows(cmd), flagRows(cmd.Flags, prefix)...)
		own := without(rows, clientFlags)
		if len(own)+len(clientFlags) == len(rows) {
			rows = own
		} else {
			withoutClientFlags = append(withoutClientFlags, "`"+cmd.Path()+"`")
		}
		usage := "`" + strings.TrimSuffix(cmd.Summary(), " [flags]") + "`"
		if len(rows) <= maxInlineOptions {
			fmt.Fprintf(&overview, "| %s | %s |\n", usage, escape(cmd.Help)+inline(rows))
			continue
		}
		fmt.Fprintf(&overview, "| [%s](#%s) | %s |\n", usage, anchorOf(cmd), escape(cmd.Help))
		rows, links := linkRepeatedFlags(rows, sections)
		fmt.Fprintf(&details, "\n### %s\n%s%s", cmd.FullPath(), table(rows), links)
		sections = append(sections, section{"flags of `" + cmd.Path() + "`", anchorOf(cmd), rows})
	}

	var b strings.Builder
	fmt.Fprintf(&b, "## %s\n\n%s\n\n", app.Name, app.Help)
	b.WriteString("| Command | Description |\n| --- | --- |\n" + overview.String())
	b.WriteString("\nEvery command accepts these flags:\n" + table(flagRows(app.Flags, prefix)))
	if len(clientFlags) > 0 {
		b.WriteString("\n### Client flags\n\nAll commands accept these, except " + strings.Join(withoutClientFlags, ", "))
		b.WriteString(".\n" + table(clientFlags))
	}
	return b.String() + details.String() + "\n"
}

// maxInlineOptions is the most options that the overview describes itself. A command with more gets a section.
const maxInlineOptions = 2

// inline turns the rows of a table of options into further lines of one cell.
func inline(rows []string) string {
	var b strings.Builder
	for _, r := range rows {
		name, text, _ := strings.Cut(strings.Trim(r, "| \n"), " | ")
		fmt.Fprintf(&b, "<br>%s: %s", name, text)
	}
	return b.String()
}

// restatesName matches the help of an argument that the command's usage already explains.
var restatesName = regexp.MustCompile(`^((Topic|Group|Snapshot) name|Topic to (publish to|read|search)|` +
	`Subscription( to \w+)?, as TOPIC/NAME|Partition number|Node ID|Scenario files|Command to describe)\.$`)

func argumentRows(cmd *kong.Node) (rows []string) {
	for _, arg := range cmd.Positional {
		if !restatesName.MatchString(arg.Help) {
			rows = append(rows, row(arg.Summary(), arg, ""))
		}
	}
	return rows
}

func anchorOf(cmd *kong.Node) string { return strings.ReplaceAll(cmd.FullPath(), " ", "-") }

// section is a table of options that later commands can link to.
type section struct {
	title, anchor string
	rows          []string
}

// minLinkedBytes is the shortest text for which a link is easier to read than the repeated rows.
const minLinkedBytes = 200

// linkRepeatedFlags removes the groups of flags that earlier sections describe, and returns paragraphs that name them.
func linkRepeatedFlags(rows []string, earlier []section) (own []string, links string) {
	var b strings.Builder
	for _, s := range earlier {
		repeated := slices.DeleteFunc(slices.Clone(rows), func(r string) bool {
			return !longFlag.MatchString(r) || !slices.Contains(s.rows, r)
		})
		if len(strings.Join(repeated, "")) < minLinkedBytes {
			continue
		}
		rows = without(rows, repeated)
		link := fmt.Sprintf("[%s](#%s)", s.title, s.anchor)
		switch missing := flagNames(without(s.rows, repeated)); len(missing) {
		case 0:
			fmt.Fprintf(&b, "\nAccepts all %s.\n", link)
		case 1:
			fmt.Fprintf(&b, "\nAccepts the %s, except %s.\n", link, missing[0])
		default:
			fmt.Fprintf(&b, "\nAccepts these %s: %s.\n", link, strings.Join(flagNames(repeated), ", "))
		}
	}
	return rows, b.String()
}

func without(rows, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(rows), func(r string) bool { return slices.Contains(unwanted, r) })
}

func flagNames(rows []string) (names []string) {
	for _, r := range rows {
		if name := longFlag.FindStringSubmatch(r); name != nil {
			names = append(names, "`"+name[1]+"`")
		}
	}
	return names
}

// longFlag finds the flag's name in a row. The row of a positional argument has none.
var longFlag = regexp.MustCompile("^\\| `(?:-., )?(--[\\w-]+)")

func table(rows []string) string {
	if len(rows) == 0 {
		return ""
	}
	return "\n| Option | Description |\n| --- | --- |\n" + strings.Join(rows, "")
}

// variablePrefix returns the prefix of the environment variables, or "" if flags have none by default.
func variablePrefix(app *kong.Application) string {
	if slices.ContainsFunc(app.Flags, func(f *kong.Flag) bool { return len(f.Envs) > 0 }) {
		return strings.ToUpper(app.Name) + "_"
	}
	return ""
}

// variableNote describes a flag's environment variables, unless they follow the rule that the page states.
func variableNote(f *kong.Flag, prefix string) string {
	usual := prefix + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
	switch {
	case slices.Equal(f.Envs, []string{usual}):
		return ""
	case len(f.Envs) > 0:
		return " Environment: `" + strings.Join(f.Envs, "`, `") + "`."
	case prefix != "":
		return " †"
	}
	return ""
}

func flagRows(flags []*kong.Flag, prefix string) (rows []string) {
	for _, f := range flags {
		name := "--" + f.Name
		if f.Short != 0 {
			name = fmt.Sprintf("-%c, %s", f.Short, name)
		}
		if !f.IsBool() {
			name += " " + cmp.Or(f.PlaceHolder, placeholder(f))
		}
		if !f.Hidden {
			rows = append(rows, row(name, f.Value, variableNote(f, prefix)))
		}
	}
	return rows
}

func placeholder(f *kong.Flag) string {
	t := f.Target.Type()
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case f.Tag.Type == "path":
		return "PATH"
	case t == reflect.TypeFor[time.Duration]():
		return "DURATION"
	case t.Kind() == reflect.String:
		return "TEXT"
	case t.Kind() == reflect.Slice:
		return "LIST"
	}
	return "N"
}

func row(name string, v *kong.Value, note string) string {
	text := escape(v.Help)
	if v.Default != "" && !strings.Contains(text, "(default: "+v.Default) {
		text += " Default: `" + v.Default + "`."
	}
	return fmt.Sprintf("| `%s` | %s |\n", name, text+note)
}

var escape = strings.NewReplacer(`\`, `\\`, "|", `\|`, "*", `\*`, "<", `\<`).Replace
