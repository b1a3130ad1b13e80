package httpapi

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	timeoutHeader = "Connect-Timeout-Ms"
	// maxTimeoutDigits is set by the Connect protocol.
	maxTimeoutDigits = 10
)

// withTimeout returns the context of a request to a plain route, limited by its timeout header.
func withTimeout(r *http.Request) (context.Context, context.CancelFunc, *model.Error) {
	text := r.Header.Get(timeoutHeader)
	if text == "" {
		return r.Context(), func() {}, nil
	}
	ms, err := strconv.ParseUint(text, 10, 63)
	if err != nil || len(text) > maxTimeoutDigits {
		return nil, nil, model.Invalid(timeoutHeader,
			"%.40q is not a number of milliseconds with at most %d digits", text, maxTimeoutDigits)
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Duration(ms)*time.Millisecond)
	return ctx, cancel, nil
}

// isBrowserParameter reports whether a query parameter is one that browsers and proxies add.
func isBrowserParameter(name string) bool { return strings.HasPrefix(name, "_") }

// isGoogleParameter also accepts the system parameters, which Google's clients add to the requests of every API.
func isGoogleParameter(name string) bool {
	system := []string{"access_token", "alt", "callback", "fields", "key", "oauth_token", "prettyPrint", "quotaUser",
		"uploadType", "upload_protocol", "userIp", "userProject"}
	return isBrowserParameter(name) || strings.HasPrefix(name, "$") || slices.Contains(system, name)
}

// bindQuery sets fields of req from a URL query. A parameter has the proto or JSON name of
// its field and must agree with the path and the body. One that names no field is an error, because a
// misspelled dry_run or partitions would widen the request, unless isIgnored accepts it.
func bindQuery(req protoreflect.Message, rawQuery string, isIgnored func(name string) bool) *model.Error {
	if rawQuery == "" {
		return nil
	}
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return model.Invalid("query", "%v", err)
	}
	fields := req.Descriptor().Fields()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		first, _, nested := strings.Cut(name, ".")
		field := fields.ByJSONName(first)
		if field == nil {
			field = fields.ByTextName(first)
		}
		if field == nil && isIgnored(name) {
			continue
		}
		if field == nil {
			return model.Invalid("query", "has the unknown parameter %.80q; %s has the fields %v", name,
				req.Descriptor().Name(), fieldNames(req.Descriptor()))
		}
		if nested {
			return model.Invalid(first, "nested fields cannot be query parameters; send them in the body")
		}
		if err := bindParameter(req, field, query[name]); err != nil {
			return err
		}
	}
	return nil
}

func bindParameter(req protoreflect.Message, field protoreflect.FieldDescriptor, values []string) *model.Error {
	name := field.TextName()
	if len(values) > 1 && !field.IsList() {
		return model.Invalid(name, "appears %d times in the query; it takes one value", len(values))
	}
	value, ok := parseParameter(req.New(), field, values)
	if !ok {
		kind := field.Kind().String()
		if field.Message() != nil {
			kind = string(field.Message().Name())
		}
		return model.Invalid(name, "%.80q in the query is not a valid %s", strings.Join(values, ","), kind)
	}
	if req.Has(field) && !req.Get(field).Equal(value) {
		return model.Invalid(name, "the query conflicts with another value in the request")
	}
	if oneof := field.ContainingOneof(); oneof != nil {
		if other := req.WhichOneof(oneof); other != nil && other != field {
			return model.Invalid(name, "cannot be combined with %s", other.Name())
		}
	}
	req.Set(field, value)
	return nil
}

// parseParameter decodes values by the JSON mapping, which accepts a string for every
// scalar type except bool. scratch is an empty message that has the field.
func parseParameter(
	scratch protoreflect.Message, field protoreflect.FieldDescriptor, values []string,
) (_ protoreflect.Value, ok bool) {
	list := make([]any, len(values))
	for i, text := range values {
		if !utf8.ValidString(text) {
			return protoreflect.Value{}, false
		}
		list[i] = text
		if b, err := strconv.ParseBool(text); err == nil && field.Kind() == protoreflect.BoolKind {
			list[i] = b
		}
	}
	value := list[0]
	if field.IsList() {
		value = list
	}
	text, err := json.Marshal(map[string]any{field.JSONName(): value})
	if err != nil || protojson.Unmarshal(text, scratch.Interface()) != nil {
		return protoreflect.Value{}, false
	}
	return scratch.Get(field), true
}
