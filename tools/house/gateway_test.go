package house

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"
)

// maxGatewayFunctions limits the methods of Gateway, together with the functions that take one. Only lower it.
const maxGatewayFunctions = 155

func TestGatewayDoesNotGrow(t *testing.T) {
	count := 0
	for _, f := range loaded(t).Files {
		if f.Test || f.Package() != "core/gateway" {
			continue
		}
		for _, decl := range f.AST.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if ok && (hasGateway(fn.Recv) || hasGateway(fn.Type.Params)) {
				count++
			}
		}
	}
	switch {
	case count > maxGatewayFunctions:
		t.Errorf("Gateway has %d methods and functions, above the limit of %d; move a whole job to a package in "+
			"core/internal, behind a host interface such as kafkagroup.Host", count, maxGatewayFunctions)
	case count < maxGatewayFunctions:
		t.Errorf("Gateway has only %d methods and functions; lower maxGatewayFunctions to that", count)
	}
}

// hasGateway reports whether a receiver or parameter list, which may be nil, has a *Gateway.
func hasGateway(fields *ast.FieldList) bool {
	isGateway := func(field *ast.Field) bool { return types.ExprString(field.Type) == "*Gateway" }
	return fields != nil && slices.ContainsFunc(fields.List, isGateway)
}
