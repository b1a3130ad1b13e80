package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// comparison finds the incompatible changes between old objects and those with their names in the current code.
type comparison struct {
	current types.Importer
	// successors has the current type of each old type of the module that was reached.
	successors map[*types.TypeName]*types.TypeName
	found      []string
}

func newComparison(current types.Importer) *comparison {
	return &comparison{current: current, successors: map[*types.TypeName]*types.TypeName{}}
}

func (c *comparison) changes() []string { return slices.Compact(slices.Sorted(slices.Values(c.found))) }

func (c *comparison) report(name, change string) { c.found = append(c.found, name+" "+change) }

func nameOf(o types.Object) string {
	return strings.TrimPrefix(o.Pkg().Path(), module) + "." + o.Name()
}

// lookUp returns the current object with an old one's package and name, or nil.
func (c *comparison) lookUp(old types.Object) types.Object {
	pkg, err := c.current.Import(old.Pkg().Path())
	if err != nil {
		return nil
	}
	return pkg.Scope().Lookup(old.Name())
}

func (c *comparison) comparePackage(old *types.Package) {
	for _, name := range old.Scope().Names() {
		if o := old.Scope().Lookup(name); o.Exported() {
			c.compareObject(o)
		}
	}
}

func (c *comparison) compareObject(old types.Object) {
	name, current := nameOf(old), c.lookUp(old)
	if current == nil {
		c.report(name, "is removed")
		return
	}
	if fmt.Sprintf("%T", old) != fmt.Sprintf("%T", current) {
		c.report(name, "is another kind of declaration")
		return
	}
	c.compareType(name, old.Type(), current.Type())
	switch old := old.(type) {
	case *types.Const:
		if old.Val().ExactString() != current.(*types.Const).Val().ExactString() {
			c.report(name, "has another value")
		}
	case *types.TypeName:
		c.compareMethods(name, old.Type(), current.Type())
		c.compareMethods(name, types.NewPointer(old.Type()), types.NewPointer(current.Type()))
	}
}

func (c *comparison) compareType(name string, old, current types.Type) {
	if !c.corresponds(name, old, current) {
		c.report(name, "has another type")
	}
}

// corresponds reports whether a program can use the current type wherever it used the old one.
// It reports the changes of members by itself, under the given name or that of their named type.
func (c *comparison) corresponds(name string, old, current types.Type) bool {
	old, current = types.Unalias(old), types.Unalias(current)
	if fmt.Sprintf("%T", old) != fmt.Sprintf("%T", current) {
		return false
	}
	switch old := old.(type) {
	case *types.Named:
		return c.namedCorresponds(old, current.(*types.Named))
	case *types.Pointer:
		return c.corresponds(name, old.Elem(), current.(*types.Pointer).Elem())
	case *types.Slice:
		return c.corresponds(name, old.Elem(), current.(*types.Slice).Elem())
	case *types.Array:
		current := current.(*types.Array)
		return old.Len() == current.Len() && c.corresponds(name, old.Elem(), current.Elem())
	case *types.Chan:
		current := current.(*types.Chan)
		return old.Dir() == current.Dir() && c.corresponds(name, old.Elem(), current.Elem())
	case *types.Map:
		current := current.(*types.Map)
		return c.corresponds(name, old.Key(), current.Key()) && c.corresponds(name, old.Elem(), current.Elem())
	case *types.Signature:
		current := current.(*types.Signature)
		return old.Variadic() == current.Variadic() &&
			c.corresponds(name, old.Params(), current.Params()) &&
			c.corresponds(name, old.Results(), current.Results())
	case *types.Tuple:
		current := current.(*types.Tuple)
		same := old.Len() == current.Len()
		for i := 0; same && i < old.Len(); i++ {
			same = c.corresponds(name, old.At(i).Type(), current.At(i).Type())
		}
		return same
	case *types.TypeParam:
		current := current.(*types.TypeParam)
		return old.Index() == current.Index() && old.Constraint().String() == current.Constraint().String()
	case *types.Struct:
		c.compareFields(name, old, current.(*types.Struct))
		return true
	case *types.Interface:
		c.compareInterfaces(name, old, current.(*types.Interface))
		return true
	default:
		return types.Identical(old, current)
	}
}

func (c *comparison) namedCorresponds(old, current *types.Named) bool {
	pkg := old.Obj().Pkg() // nil for error
	name := old.Obj().Name()
	if pkg != nil {
		name = nameOf(old.Obj())
	}
	same := old.TypeArgs().Len() == current.TypeArgs().Len()
	for i := 0; same && i < old.TypeArgs().Len(); i++ {
		same = c.corresponds(name, old.TypeArgs().At(i), current.TypeArgs().At(i))
	}
	if !same {
		return false
	}
	old, current = old.Origin(), current.Origin()
	if pkg == nil || !strings.HasPrefix(pkg.Path(), module) {
		return old.String() == current.String()
	}
	if successor, isKnown := c.successors[old.Obj()]; isKnown {
		return successor == current.Obj()
	}
	if canBeNamed := old.Obj().Exported() && !isInternal(pkg.Path()); canBeNamed {
		declared := c.lookUp(old.Obj())
		if declared == nil {
			c.report(name, "is removed")
		} else if types.Unalias(declared.Type()) != current {
			return false
		}
	}
	c.successors[old.Obj()] = current.Obj()
	c.compareType(name, old.Underlying(), current.Underlying())
	if types.Comparable(old) && !types.Comparable(current) {
		c.report(name, "is no longer comparable")
	}
	return true
}

// compareFields accepts no promoted field in place of a direct one, because a struct literal cannot set it.
func (c *comparison) compareFields(name string, old, current *types.Struct) {
	fields := map[string]*types.Var{}
	for field := range current.Fields() {
		fields[field.Name()] = field
	}
	for field := range old.Fields() {
		member := name + "." + field.Name()
		switch successor := fields[field.Name()]; {
		case !field.Exported():
		case successor == nil:
			c.report(member, "is removed")
		default:
			c.compareType(member, field.Type(), successor.Type())
		}
	}
}

func (c *comparison) compareInterfaces(name string, old, current *types.Interface) {
	c.compareMethods(name, old, current)
	isUnexported := func(method *types.Func) bool { return !method.Exported() }
	canBeImplemented := !slices.ContainsFunc(slices.Collect(old.Methods()), isUnexported)
	if canBeImplemented && current.NumMethods() > old.NumMethods() {
		c.report(name, "has a new method")
	}
}

func (c *comparison) compareMethods(name string, old, current types.Type) {
	methods := types.NewMethodSet(current)
	for method := range types.NewMethodSet(old).Methods() {
		member := name + "." + method.Obj().Name()
		switch successor := methods.Lookup(nil, method.Obj().Name()); {
		case !method.Obj().Exported():
		case successor == nil:
			c.report(member, "is removed")
		default:
			c.compareType(member, method.Type(), successor.Type())
		}
	}
}
