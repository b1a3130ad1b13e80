package world

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// DescribeCall returns a call's name in words, and the scalar fields that are set as name=value.
func DescribeCall(q call.Client) (name, fields string) {
	var v any = q
	if a, ok := q.(*call.Admin); ok {
		v = a.Request
	}
	var set []string
	isSeparator := func(r rune) bool { return strings.ContainsRune(" &{}[]", r) }
	for _, item := range strings.FieldsFunc(fmt.Sprintf("%+v", v), isSeparator) {
		field, value, _ := strings.Cut(item, ":")
		if !slices.Contains([]string{"", "0", "0s", "false", "off", "none", "<nil>"}, value) &&
			!strings.HasPrefix(value, "0x") {
			set = append(set, words(field, '_')+"="+value)
		}
	}
	name = strings.TrimSuffix(strings.TrimPrefix(fmt.Sprintf("%T", v), "*call."), "Call")
	return words(name, ' '), strings.Join(set, " ")
}

// words splits a Go name and converts it to lower case.
func words(name string, separator byte) string {
	var out []byte
	for i := range len(name) {
		if i > 0 && name[i] <= 'Z' && name[i-1] >= 'a' {
			out = append(out, separator)
		}
		out = append(out, name[i])
	}
	return strings.ToLower(string(out))
}

// withGroupNames replaces the numbers of raft groups in a node's log line.
func withGroupNames(n *Node, text string) string {
	parts := strings.Split(text, Unnamed)
	for i := 1; i < len(parts); i++ {
		rest := strings.TrimLeft(parts[i], "0123456789")
		if id, err := strconv.ParseUint(strings.TrimSuffix(parts[i], rest), 10, 64); err == nil {
			parts[i] = GroupName(n, model.GroupID(id)) + rest
		} else {
			parts[i] = Unnamed + parts[i]
		}
	}
	return strings.Join(parts, "")
}
