package pubsub

import (
	"cmp"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
)

// restPrefix begins all of Google's paths and none of the native ones.
const restPrefix = "/v1/projects/"

// pathTemplate matches the templates of Google's schema, each of which has one variable.
var pathTemplate = regexp.MustCompile(`^/v1/\{([\w.]+)=projects/\*([\w/*]*)\}([\w/:]*)$`)

type restRoute struct {
	live.Route
	method string
	path   *regexp.Regexp
}

type restRoutes []restRoute

// add derives a route from the method's google.api.http annotation, if it has one.
func (routes *restRoutes) add(spec connect.Spec, d protoreflect.MethodDescriptor) {
	rule, _ := proto.GetExtension(d.Options(), annotations.E_Http).(*annotations.HttpRule)
	for method, template := range map[string]string{
		http.MethodGet: rule.GetGet(), http.MethodPut: rule.GetPut(), http.MethodPost: rule.GetPost(),
		http.MethodPatch: rule.GetPatch(), http.MethodDelete: rule.GetDelete(),
	} {
		// IAM's schema is generic. Pub/Sub binds it to its own resources, and reads policies with GET.
		template = strings.Replace(template, "{resource=**}", "{resource=projects/*/*/*}", 1)
		if d.Name() == "GetIamPolicy" {
			method = http.MethodGet
		}
		if parts := pathTemplate.FindStringSubmatch(template); parts != nil {
			field, resource, suffix := parts[1], strings.ReplaceAll(parts[2], "*", "[^/:]+"), parts[3]
			*routes = append(*routes, restRoute{
				Route:  live.Route{Spec: spec, Field: field, Body: rule.GetBody() == "*"},
				method: method, path: regexp.MustCompile("^/v1/(projects/[^/]+" + resource + ")" + suffix + "$"),
			})
		}
	}
}

func (routes restRoutes) match(r *http.Request) (live.Route, *model.Error) {
	method := r.Method
	if method == http.MethodPost { // Java's HTTP client cannot send PATCH
		method = cmp.Or(r.Header.Get("X-HTTP-Method-Override"), method)
	}
	for _, route := range routes {
		if route.method != method {
			continue
		}
		if parts := route.path.FindStringSubmatch(r.URL.Path); parts != nil {
			route.Value, route.Query = parts[1], standardQuery(r.URL.RawQuery)
			return route.Route, nil
		}
	}
	return live.Route{}, model.Errorf(model.NotFound, "the Pub/Sub API has no route for %.10s %.400q", method, r.URL.Path)
}

// standardQuery escapes semicolons, which Google's Java client sends as part of a value, and
// converts an update mask to the JSON form of its paths.
func standardQuery(query string) string {
	parameters := strings.Split(strings.ReplaceAll(query, ";", "%3B"), "&")
	for i, p := range parameters {
		if strings.HasPrefix(p, "updateMask=") || strings.HasPrefix(p, "update_mask=") {
			parameters[i] = camelCase(p)
		}
	}
	return strings.Join(parameters, "&")
}

// httpStatus is defined by google/rpc/code.proto. Other codes are internal server errors.
var httpStatus = map[connect.Code]int{
	connect.CodeCanceled:           499,
	connect.CodeInvalidArgument:    http.StatusBadRequest,
	connect.CodeDeadlineExceeded:   http.StatusGatewayTimeout,
	connect.CodeNotFound:           http.StatusNotFound,
	connect.CodeAlreadyExists:      http.StatusConflict,
	connect.CodePermissionDenied:   http.StatusForbidden,
	connect.CodeResourceExhausted:  http.StatusTooManyRequests,
	connect.CodeFailedPrecondition: http.StatusBadRequest,
	connect.CodeAborted:            http.StatusConflict,
	connect.CodeOutOfRange:         http.StatusBadRequest,
	connect.CodeUnimplemented:      http.StatusNotImplemented,
	connect.CodeUnavailable:        http.StatusServiceUnavailable,
	connect.CodeUnauthenticated:    http.StatusUnauthorized,
}

type restError struct {
	Code    int               `json:"code"`
	Message string            `json:"message"`
	Status  string            `json:"status"`
	Details []json.RawMessage `json:"details,omitempty"`
}

// writeRESTError responds in Google's error format.
func writeRESTError(w http.ResponseWriter, failure *connect.Error) {
	body := restError{
		Code:    cmp.Or(httpStatus[failure.Code()], http.StatusInternalServerError),
		Message: failure.Message(), Status: code.Code(failure.Code()).String(),
	}
	for _, detail := range failure.Details() {
		if text, err := detailJSON(detail); err == nil {
			body.Details = append(body.Details, text)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(body.Code)
	_ = json.NewEncoder(w).Encode(map[string]restError{"error": body}) // fails only if the client is gone
}

func detailJSON(detail *connect.ErrorDetail) ([]byte, error) {
	message, err := connectproto.UnmarshalErrorDetail(detail)
	if err != nil {
		return nil, err
	}
	wrapped, err := anypb.New(message)
	if err != nil {
		return nil, err
	}
	return protojson.Marshal(wrapped)
}
