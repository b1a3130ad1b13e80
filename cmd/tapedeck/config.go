package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v4"

	"github.com/tapedeck/tapedeck/cmd/internal/apply"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

// resolver reads flags from a YAML file: a map of flag names to values; a
// map under a command's name holds values for that command and those below it, and wins
// over the same name outside. A name that no flag has is an error.
func (y *yamlValues) resolver(r io.Reader) (kong.Resolver, error) {
	*y = yamlValues{name: "configuration"}
	if f, ok := r.(*os.File); ok {
		y.name += " " + f.Name()
	}
	err := y.read(r)
	own := *y // --config can follow TAPEDECK_CONFIG
	return &own, y.wrap(err)
}

// yamlValues keeps syntax nodes, because decoding them would turn 007 into 7.
type yamlValues struct {
	name   string // for errors
	values map[string]yaml.Node
}

func (y *yamlValues) wrap(err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", y.name, err)
	}
	return nil
}

func (y *yamlValues) read(r io.Reader) error {
	text, err := cli.ReadText(r)
	if err != nil {
		return err
	}
	roots, err := apply.YAMLDocuments(text)
	switch {
	case err != nil:
		return syntaxError(text, err)
	case len(roots) == 0:
		return nil
	case len(roots) > 1:
		return fmt.Errorf("line %d: more than one YAML document", roots[1].Line)
	}
	y.values, err = mapping(*roots[0])
	maps.DeleteFunc(y.values, func(name string, _ yaml.Node) bool { return apply.IsYAMLExtension(name) })
	return err
}

// syntaxError returns the first mistake in an error of the YAML library.
func syntaxError(text string, err error) error {
	m := apply.YAMLMistakes(text, err)[0]
	if m.Line == 0 {
		return errors.New(m.Text)
	}
	return fmt.Errorf("line %d: %s", m.Line, m.Text)
}

// isNull also holds for the zero node, which stands for a missing key.
func isNull(n yaml.Node) bool { return apply.IsYAMLNull(&n) }

func resolveAlias(n yaml.Node) yaml.Node {
	if n.Kind == yaml.AliasNode {
		return *n.Alias
	}
	return n
}

// mapping returns the entries of a mapping, with merge keys and aliases resolved.
func mapping(n yaml.Node) (entries map[string]yaml.Node, err error) {
	if n.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("line %d: expected a mapping of the form name: value", n.Line)
	}
	if err := n.Decode(&entries); err != nil {
		return nil, syntaxError("", err)
	}
	for name, v := range entries {
		entries[name] = resolveAlias(v)
	}
	return entries, nil
}

// section returns the subcommand of n that an entry configures, or nil if the entry sets a
// flag. Some names, such as topic, are both a command and a flag.
func section(n *kong.Node, name string, v yaml.Node) *kong.Node {
	for _, c := range n.Children {
		if c.Name == name && (v.Kind == yaml.MappingNode || isNull(v)) {
			return c
		}
	}
	return nil
}

// Validate implements kong.Resolver.
func (y *yamlValues) Validate(app *kong.Application) error {
	return y.wrap(checkNames(app.Node, y.values, ""))
}

// checkNames holds the names in values to the commands of a node, and to the flags of
// any command below it.
func checkNames(n *kong.Node, values map[string]yaml.Node, where string) error {
	flags := map[string]bool{}
	collectFlags(n, flags)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v := values[name]
		switch command := section(n, name, v); {
		case command == nil && !flags[name]:
			hint := ""
			if near := model.Closest(name, slices.Sorted(maps.Keys(flags))); near != "" {
				hint = fmt.Sprintf("; did you mean %q?", near)
			}
			return fmt.Errorf("line %d: %q is not a flag or a command section%s", v.Line, where+name, hint)
		case command == nil && isNull(v):
			return fmt.Errorf("line %d: %s has no value; omit it for the default", v.Line, where+name)
		case command != nil && !isNull(v):
			sub, err := mapping(v)
			if err == nil {
				err = checkNames(command, sub, where+name+".")
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func collectFlags(n *kong.Node, into map[string]bool) {
	for _, f := range n.Flags {
		into[f.Name] = true
	}
	for _, c := range n.Children {
		collectFlags(c, into)
	}
}

// Resolve implements kong.Resolver.
func (y *yamlValues) Resolve(ctx *kong.Context, parent *kong.Path, flag *kong.Flag) (any, error) {
	// Kong asks after it has read the environment, which wins over the file.
	for _, name := range flag.Envs {
		if _, set := os.LookupEnv(name); set {
			return nil, nil
		}
	}
	var command *kong.Node
	if parent != nil {
		command = parent.Command
	}
	v, isTopLevel := y.lookUp(ctx.Model.Node, command, flag.Name)
	// A flag with its own env tag has a name that means something else in other commands.
	// A confirmation is resolved all the same, so that checkConfirmations can refuse it.
	readsTopLevel := !flag.Tag.Has("env") || flag.Tag.Has("confirms")
	if isNull(v) || (isTopLevel && !readsTopLevel) {
		return nil, nil
	}
	value, err := flagValue(flag, v)
	return value, y.wrap(err)
}

// lookUp returns the innermost value of a name on the way to a command, or a null node.
func (y *yamlValues) lookUp(app, command *kong.Node, name string) (v yaml.Node, isTopLevel bool) {
	values := y.values
	if top, there := values[name]; there && section(app, name, top) == nil {
		v = top
		isTopLevel = true
	}
	for _, command := range commandsTo(command) {
		values, _ = mapping(values[command.Name]) // Validate reports invalid sections
		if inner, there := values[name]; there && section(command, name, inner) == nil {
			v = inner
			isTopLevel = false
		}
	}
	return v, isTopLevel
}

// commandsTo lists the commands that lead to one, such as topic and create.
func commandsTo(last *kong.Node) (commands []*kong.Node) {
	for n := last; n != nil && n.Type == kong.CommandNode; n = n.Parent {
		commands = append(commands, n)
	}
	slices.Reverse(commands)
	return commands
}

// flagValue converts a node to a form that the flag's decoder accepts.
func flagValue(flag *kong.Flag, n yaml.Node) (any, error) {
	if n.Kind == yaml.ScalarNode {
		return scalarValue(flag.Target.Type(), n), nil
	}
	items, err := flatten(n)
	switch {
	case err != nil:
		return nil, err
	case flag.IsMap():
		entries := map[string]any{}
		for _, item := range items {
			name, value, found := strings.Cut(item, "=")
			if !found {
				return nil, fmt.Errorf("line %d: %q is not of the form name=value", n.Line, item)
			}
			entries[name] = value
		}
		return entries, nil
	case flag.Target.Kind() == reflect.Slice && flag.Tag.Sep == -1: // its items can contain commas
		var list []any
		for _, item := range items {
			list = append(list, item)
		}
		return list, nil
	case flag.Target.Kind() == reflect.Slice,
		flag.Name == "seek" && n.Kind == yaml.SequenceNode: // seek: [0:17, 1:5]
		return strings.Join(items, ","), nil
	}
	return nil, notScalar(n)
}

func notScalar(n yaml.Node) error {
	return fmt.Errorf("line %d: expected a single value; quote text that starts with [ or {", n.Line)
}

// scalarValue returns the text as typed, except that numeric flags also accept YAML's
// notations 1e6, 1_000 and 0x10.
func scalarValue(t reflect.Type, n yaml.Node) string {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var number float64
	zero := reflect.Zero(t)
	if (zero.CanInt() || zero.CanUint()) && strings.Trim(n.Value, "0123456789") != "" && n.Decode(&number) == nil {
		return strconv.FormatFloat(number, 'f', -1, 64)
	}
	return n.Value
}

// flatten returns the items of a list, or the entries of a mapping as name=value.
func flatten(n yaml.Node) (items []string, err error) {
	add := func(prefix string, v yaml.Node) {
		if items = append(items, prefix+v.Value); v.Kind != yaml.ScalarNode {
			err = notScalar(v)
		}
	}
	if n.Kind == yaml.SequenceNode {
		for _, v := range n.Content {
			add("", resolveAlias(*v))
		}
		return items, err
	}
	entries, err := mapping(n)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		add(name+"=", entries[name])
	}
	return items, err
}
