package live

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/httpapi"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

type (
	// Adapter serves another client API on a node's port by translating it into calls of a Backend.
	// The node's authentication, memory limits, request metrics and graceful shutdown apply to it.
	Adapter = httpapi.Adapter
	// Route maps a JSON request to a unary method of an Adapter.
	Route = httpapi.Route
	// Backend is an Adapter's access to its node.
	Backend = services.Backend
	// PageRequest is a list request with optional paging.
	PageRequest = services.PageRequest
)

// ErrorDomain is ErrorInfo's domain in every error of a broker.
const ErrorDomain = services.ErrorDomain

// Page returns the items that req asks for, in key order, and the token of the next page if
// there is one. Without paging fields it returns items unchanged. A token is valid on every node.
func Page[T any](req PageRequest, list string, items []T, key func(*T) string) ([]T, *string, *model.Error) {
	return services.Page(req, list, items, key)
}

// DecodeBatch returns the messages of a batch in any compression that a node accepts.
func DecodeBatch(v batch.View) ([]batch.Message, error) { return v.Messages(engine.Unpack) }

// NewSlicer returns a batch.Slicer for every compression that a node accepts.
func NewSlicer() *batch.Slicer { return &batch.Slicer{Unpack: engine.Unpack} }
