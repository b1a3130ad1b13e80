package world

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxDescribed is the longest list that a description spells out.
const maxDescribed = 8

var (
	wordStart   = regexp.MustCompile(`([a-z])([A-Z])`)
	groupNumber = regexp.MustCompile(`\bgroup \d+`)
)

// DescribeCall returns a call's name in words, and the fields that are set as name=value.
func DescribeCall(q call.Client) (name, fields string) {
	v := reflect.ValueOf(q)
	if a, ok := q.(*call.Admin); ok {
		v = reflect.ValueOf(a.Request)
	}
	if v = reflect.Indirect(v); !v.IsValid() {
		return "empty request", ""
	}
	return words(strings.TrimSuffix(v.Type().Name(), "Call"), " "), strings.Join(appendFields(nil, "", v), " ")
}

func words(name, separator string) string {
	return strings.ToLower(wordStart.ReplaceAllString(name, "${1}"+separator+"${2}"))
}

func appendFields(out []string, name string, v reflect.Value) []string {
	if v.IsZero() || !v.CanInterface() {
		return out
	}
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			out = appendFields(out, words(field.Name, "_"), value)
		}
	case kind != reflect.Slice && kind != reflect.Array:
		out = append(out, fmt.Sprintf("%s=%v", name, v))
	case v.Type().Elem().Kind() == reflect.Uint8:
		out = append(out, fmt.Sprintf("%s=%.32q", name, v))
	case v.Len() > maxDescribed:
		out = append(out, fmt.Sprintf("%s=(%d)", name, v.Len()))
	default:
		for i := range v.Len() {
			if item := v.Index(i); item.Kind() == reflect.Struct || item.Kind() == reflect.Pointer {
				out = appendFields(out, name, item)
			} else {
				out = append(out, fmt.Sprintf("%s=%v", name, item))
			}
		}
	}
	return out
}

// withGroupNames replaces the numbers of raft groups in a node's log line.
func withGroupNames(n *Node, text string) string {
	return groupNumber.ReplaceAllStringFunc(text, func(match string) string {
		id, err := strconv.ParseUint(strings.TrimPrefix(match, Unnamed), 10, 64)
		if err != nil {
			return match
		}
		return GroupName(n, model.GroupID(id))
	})
}
