package pubsub

import (
	"bytes"
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/scanner"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// maxRelaxedBytes bounds the memory for tokens. Larger bodies must be standard JSON.
const maxRelaxedBytes = 64 << 10

type jsonToken struct {
	text         string
	line, column int32
	spaced       bool // follows a space or a comment
}

// standardJSON rewrites the forms that Google's REST server and guides allow but the protobuf JSON
// mapping does not. It leaves everything else for the decoder to judge, and keeps tokens in their
// lines and, where possible, columns, so that errors point into the original.
func standardJSON(body []byte, d protoreflect.MessageDescriptor) []byte {
	tokens := scanJSON(body)
	if len(tokens) == 0 {
		return body
	}
	rewriteMessage(tokens, d)
	out := make([]byte, 0, len(body))
	line, lineStart := 1, 0
	for _, t := range tokens {
		for ; line < int(t.line); line++ {
			out = append(out, '\n')
			lineStart = len(out)
		}
		out = append(out, strings.Repeat(" ", max(0, lineStart+int(t.column)-1-len(out)))...)
		if t.spaced && len(out) > lineStart && !bytes.HasSuffix(out, []byte(" ")) {
			out = append(out, ' ') // two numbers must not merge
		}
		out = append(out, t.text...)
	}
	return out
}

var singleToDouble = strings.NewReplacer(`\\`, `\\`, `\'`, `'`, `\"`, `\"`, `"`, `\"`)

// scanJSON drops comments and trailing commas, and puts keys and strings in double quotes.
func scanJSON(body []byte) (tokens []jsonToken) {
	if len(body) > maxRelaxedBytes {
		return nil
	}
	// Each byte can be a token. Growing the list would make several times as much garbage.
	tokens = make([]jsonToken, 0, len(body))
	var s scanner.Scanner
	s.Init(bytes.NewReader(body))
	s.Error = func(*scanner.Scanner, string) {} // it applies Go's rules to literals
	end := 0                                    // of the previous token
	for kind := s.Scan(); kind != scanner.EOF; kind = s.Scan() {
		text, last := s.TokenText(), len(tokens)-1
		switch {
		case kind == scanner.Char && len(text) > 1 && strings.HasSuffix(text, "'"):
			text = `"` + singleToDouble.Replace(text[1:len(text)-1]) + `"`
		case kind == ':' && last >= 0 && filterWord.MatchString(tokens[last].text):
			tokens[last].text = `"` + tokens[last].text + `"`
		case (kind == '}' || kind == ']') && last > 0 && tokens[last].text == "," &&
			!slices.Contains([]string{"{", "["}, tokens[last-1].text):
			tokens = tokens[:last]
		}
		tokens = append(tokens, jsonToken{text, int32(s.Line), int32(s.Column), s.Offset > end})
		end = s.Pos().Offset
	}
	return tokens
}

// elements splits the content of an object or array at its commas.
func elements(value []jsonToken) (all [][]jsonToken) {
	depth, start := 0, 1
	for i, t := range value {
		switch t.text {
		case "{", "[":
			depth++
		case "}", "]":
			depth--
		}
		if depth == 0 || depth == 1 && t.text == "," {
			if i > start {
				all = append(all, value[start:i])
			}
			start = i + 1
		}
	}
	return all
}

func rewriteMessage(object []jsonToken, d protoreflect.MessageDescriptor) {
	for _, member := range elements(object) {
		name := strings.Trim(member[0].text, `"`)
		field := cmp.Or(d.Fields().ByJSONName(name), d.Fields().ByTextName(name))
		if field == nil || field.IsMap() || len(member) < 3 || member[2].text == "null" {
			continue
		}
		value := member[2:]
		if value[0].text == "[" {
			for _, element := range elements(value) {
				rewriteValue(element, field)
			}
		} else if rewriteValue(value, field); field.IsList() {
			value[0].text = "[" + value[0].text
			value[len(value)-1].text += "]"
		}
	}
}

func rewriteValue(value []jsonToken, field protoreflect.FieldDescriptor) {
	first, message := value[0].text, field.Message()
	var standard string
	switch {
	case field.Kind() == protoreflect.BoolKind:
		if b, err := strconv.ParseBool(strings.Trim(first, `"`)); err == nil && len(value) == 1 {
			standard = strconv.FormatBool(b)
		}
	case message == nil:
	case message.FullName() == "google.protobuf.FieldMask":
		var mask struct{ Paths []string }
		if first != "{" {
			value[0].text = camelCase(first)
		} else if decodeTokens(value, &mask) {
			standard = strconv.Quote(camelCase(strings.Join(mask.Paths, ",")))
		}
	case message.FullName() == "google.protobuf.Duration", message.FullName() == "google.protobuf.Timestamp":
		standard = timeString(value, message)
	case first == "{":
		rewriteMessage(value, message)
	}
	if standard != "" {
		clear(value)
		value[0].text = standard
	}
}

// timeString converts {"seconds": N, "nanos": N}. It returns "" for any other value.
func timeString(value []jsonToken, d protoreflect.MessageDescriptor) string {
	var parts struct{ Seconds, Nanos json.Number }
	if !decodeTokens(value, &parts) {
		return ""
	}
	seconds, secondsErr := cmp.Or(parts.Seconds, "0").Int64()
	nanos, nanosErr := cmp.Or(parts.Nanos, "0").Float64()
	if secondsErr != nil || nanosErr != nil || nanos != float64(int32(nanos)) {
		return ""
	}
	var m proto.Message = &durationpb.Duration{Seconds: seconds, Nanos: int32(nanos)}
	if d.Name() == "Timestamp" {
		m = &timestamppb.Timestamp{Seconds: seconds, Nanos: int32(nanos)}
	}
	text, _ := protojson.Marshal(m) // empty if out of range
	return string(text)
}

// decodeTokens reports whether value is an object with only the fields of target.
func decodeTokens(value []jsonToken, target any) bool {
	var text bytes.Buffer
	for _, t := range value {
		if t.spaced {
			text.WriteByte(' ')
		}
		text.WriteString(t.text)
	}
	valid, decoder := json.Valid(text.Bytes()), json.NewDecoder(&text)
	decoder.DisallowUnknownFields()
	return valid && value[0].text == "{" && decoder.Decode(target) == nil
}

var snakeJoint = regexp.MustCompile(`_[a-z]`)

func camelCase(paths string) string {
	return snakeJoint.ReplaceAllStringFunc(paths, func(joint string) string { return strings.ToUpper(joint[1:]) })
}
