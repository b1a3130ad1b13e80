package world

import (
	"fmt"
	"reflect"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
)

// Replicas are compared by their snapshots, so a field that the codec omits would be equal everywhere. This check
// restores a snapshot, and compares the result with the machine that has made it, field by field.
//
// A machine tags its replicated fields `snapshot:"+"`. Everything that they reach must survive, except for the fields
// with the tag `snapshot:"-"`. A new field is therefore checked until somebody says that it is not replicated.

const snapshotIsComplete = "a snapshot has the whole state"

// restoreEvery is the distance of the applied indexes whose snapshots are restored.
const restoreEvery = 32

// checkSnapshot restores every state of the metadata group, whose entries are few and seldom alike.
func (v *Invariants) checkSnapshot(n *Node, view *replica.View) {
	isSampled := view.Applied%restoreEvery == 0 || view.Kind == model.GroupMeta
	if !isSampled || view.Applied <= v.restored[view.Group] {
		return
	}
	v.restored[view.Group] = view.Applied
	restored := n.Host.Shard().BlankMachine(view.Group)
	if err := restored.Restore(view.Machine.Snapshot()); err != nil {
		v.w.Violate(snapshotIsComplete, "%s: group %d at entry %d: %v", n.ID, view.Group, view.Applied, err)
		return
	}
	if field := lostField(view.Machine, restored); field != "" {
		v.w.Violate(snapshotIsComplete, "%s: group %d at entry %d restores another %s", n.ID, view.Group, view.Applied, field)
	}
}

// lostField returns the path of a replicated field in which two machines differ, or "".
func lostField(original, restored any) string {
	return comparison{}.differ(reflect.ValueOf(original), reflect.ValueOf(restored))
}

// comparison has the pairs of pointers that it has followed.
type comparison map[[2]uintptr]bool

// differ is like reflect.DeepEqual, but follows the tags, and takes empty lists and maps for nil ones.
func (c comparison) differ(a, b reflect.Value) (path string) {
	switch a.Kind() {
	case reflect.Struct:
		return c.differInFields(a, b)
	case reflect.Slice, reflect.Array:
		return c.differInElements(a, b)
	case reflect.Map:
		return c.differInEntries(a, b)
	case reflect.Pointer, reflect.Interface:
		if a.IsNil() || b.IsNil() {
			return describeUnless(a.IsNil() == b.IsNil(), a, b)
		}
		if a.Elem().Type() != b.Elem().Type() {
			return describeUnless(false, a, b)
		}
		if a.Kind() == reflect.Pointer && c.hasFollowed(a, b) {
			return ""
		}
		return c.differ(a.Elem(), b.Elem())
	default:
		return describeUnless(a.Equal(b), a, b)
	}
}

func (c comparison) hasFollowed(a, b reflect.Value) bool {
	pair := [2]uintptr{a.Pointer(), b.Pointer()}
	wasFollowed := c[pair]
	c[pair] = true
	return wasFollowed
}

func describeUnless(isEqual bool, a, b reflect.Value) string {
	if isEqual {
		return ""
	}
	if kind := a.Kind(); kind == reflect.Pointer || kind == reflect.Interface {
		return fmt.Sprintf(": nil is %t instead of %t", b.IsNil(), a.IsNil()) // an address would differ between runs
	}
	return fmt.Sprintf(": %v instead of %v", b, a)
}

// container has a layout that depends on its history, such as a list in chunks.
type container interface {
	// Contents returns the same value for any layout.
	Contents() any
}

// contentsOf goes through the address, because reflection calls no method of an unexported field.
func contentsOf(v reflect.Value) reflect.Value {
	return reflect.ValueOf(reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Interface().(container).Contents())
}

func (c comparison) differInFields(a, b reflect.Value) string {
	t := a.Type()
	if reflect.PointerTo(t).Implements(reflect.TypeFor[container]()) {
		return c.differ(contentsOf(a), contentsOf(b))
	}
	isMachine := t.Name() == "Machine"
	for i := range t.NumField() {
		field := t.Field(i)
		if tag := field.Tag.Get("snapshot"); tag == "-" || (isMachine && tag != "+") {
			continue
		}
		if path := c.differ(a.Field(i), b.Field(i)); path != "" {
			return "." + field.Name + path
		}
	}
	return ""
}

func (c comparison) differInElements(a, b reflect.Value) string {
	if a.Len() != b.Len() {
		return fmt.Sprintf(": %d elements instead of %d", b.Len(), a.Len())
	}
	for i := range a.Len() {
		if path := c.differ(a.Index(i), b.Index(i)); path != "" {
			return fmt.Sprintf("[%d]%s", i, path)
		}
	}
	return ""
}

func (c comparison) differInEntries(a, b reflect.Value) (path string) {
	if a.Len() != b.Len() {
		return fmt.Sprintf(": %d entries instead of %d", b.Len(), a.Len())
	}
	for key, value := range a.Seq2() { // order: it is a maximum
		difference := ": no entry"
		if other := b.MapIndex(key); other.IsValid() {
			difference = c.differ(value, other)
		}
		if difference != "" {
			path = max(path, fmt.Sprintf("[%v]%s", key, difference))
		}
	}
	return path
}
