package kafka

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// ConfigType is the type of a configuration value, with its number in DescribeConfigs.
type ConfigType int8

// The types that the known keys have.
const (
	booleanType ConfigType = 1
	stringType  ConfigType = 2
	intType     ConfigType = 3
	longType    ConfigType = 5
	doubleType  ConfigType = 6
	listType    ConfigType = 7
)

// syntax is the set of values that Kafka accepts for a key.
type syntax struct {
	kind     ConfigType
	expected string // for the error message
	// parse takes trimmed text, and returns it in the form in which Kafka describes it.
	parse func(text string) (value string, ok bool)
}

// trim removes what Java's String.trim removes.
func trim(text string) string { return strings.TrimFunc(text, func(r rune) bool { return r <= ' ' }) }

var boolean = syntax{booleanType, "true or false", func(text string) (string, bool) {
	value := strings.ToLower(text)
	return value, value == "true" || value == "false"
}}

var anyText = syntax{stringType, "text", func(text string) (string, bool) { return text, true }}

func oneOf(values ...string) syntax {
	return syntax{stringType, "one of " + strings.Join(values, ", "), func(text string) (string, bool) {
		return text, slices.Contains(values, text)
	}}
}

func integer(kind ConfigType, least, most int64) syntax {
	return syntax{kind, fmt.Sprintf("an integer from %d to %d", least, most), func(text string) (string, bool) {
		n, err := strconv.ParseInt(text, 10, 64)
		return decimal(n), err == nil && n >= least && n <= most
	}}
}

func intFrom(least int64) syntax  { return integer(intType, least, math.MaxInt32) }
func longFrom(least int64) syntax { return integer(longType, least, math.MaxInt64) }

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// numberOf converts a value that an integer syntax has accepted.
func numberOf(value string) int64 {
	n, _ := strconv.ParseInt(value, 10, 64)
	return n
}

var gzipLevel = syntax{intType, "-1 or an integer from 1 to 9", func(text string) (string, bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	inRange := n >= 1 && n <= 9
	return decimal(n), err == nil && (inRange || n == -1)
}}

var ratio = syntax{doubleType, "a number from 0 to 1", func(text string) (string, bool) {
	if strings.ContainsAny(text[max(len(text)-1, 0):], "fFdD") { // Java's type suffixes
		text = text[:len(text)-1]
	}
	x, err := strconv.ParseFloat(text, 64)
	if err != nil || !(x >= 0 && x <= 1) {
		return "", false
	}
	return javaDouble(x), true
}}

// javaDouble formats a number from 0 to 1 like Java's Double.toString.
func javaDouble(x float64) string {
	digits, exponent := strconv.FormatFloat(x, 'f', -1, 64), ""
	if x > 0 && x < 1e-3 {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(x, 'e', -1, 64), "e")
		exponent = "E" + decimal(numberOf(exponent))
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent
}

// listItems returns the distinct items of a list, in their order.
func listItems(text string) (items []string) {
	if text == "" {
		return nil
	}
	seen := map[string]bool{}
	for item := range strings.SplitSeq(text, ",") {
		item = trim(item)
		if !seen[item] {
			seen[item] = true
			items = append(items, item)
		}
	}
	return items
}

var policyList = syntax{listType, "a list of compact and delete", func(text string) (string, bool) {
	items := listItems(text)
	isUnknown := func(item string) bool { return item != "compact" && item != "delete" }
	return strings.Join(items, ","), !slices.ContainsFunc(items, isUnknown)
}}

func isDigits(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

var replicaList = syntax{listType, "* or a list of PARTITION:BROKER", func(text string) (string, bool) {
	items := listItems(text)
	isInvalid := func(item string) bool {
		partition, broker, _ := strings.Cut(item, ":")
		isPair := isDigits(partition) && isDigits(broker)
		return !isPair && item != ""
	}
	return strings.Join(items, ","), text == "*" || !slices.ContainsFunc(items, isInvalid)
}}
