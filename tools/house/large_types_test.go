package house

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"
)

// Each limit counts a type's methods, together with the functions that take one. Only lower them.
func TestLargeTypesDoNotGrow(t *testing.T) {
	for _, large := range []struct {
		pkg, name string
		limit     int
	}{
		{"core", "Shard", 96},
		{"core/gateway", "Gateway", 153},
		{"internal/session", "Consumer", 78},
	} {
		count := countFunctions(loaded(t), large.pkg, "*"+large.name)
		switch {
		case count > large.limit:
			t.Errorf("%s has %d methods and functions, above the limit of %d; move a whole job to a type that owns "+
				"its fields", large.name, count, large.limit)
		case count < large.limit:
			t.Errorf("%s has only %d methods and functions; lower its limit to that", large.name, count)
		}
	}
}

func countFunctions(tree *Tree, pkg, typeName string) (count int) {
	isOfType := func(field *ast.Field) bool { return types.ExprString(field.Type) == typeName }
	has := func(fields *ast.FieldList) bool { return fields != nil && slices.ContainsFunc(fields.List, isOfType) }
	for _, f := range tree.Files {
		if f.Test || f.Package() != pkg {
			continue
		}
		for _, decl := range f.AST.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if ok && (has(fn.Recv) || has(fn.Type.Params)) {
				count++
			}
		}
	}
	return count
}
