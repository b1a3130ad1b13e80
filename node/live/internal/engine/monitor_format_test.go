package engine

import (
	"reflect"
	"testing"
)

func TestEmptyValuesInLogLines(t *testing.T) {
	type node struct{ Rack string }
	if got := changedFields(reflect.ValueOf(node{}), reflect.ValueOf(node{"a"})); got != "Rack: (none) -> a" {
		t.Errorf("a first rack is logged as %q", got)
	}
	if got := new(groupList).attrs(); len(got) > 0 {
		t.Errorf("an empty list is logged as %v", got)
	}
}
