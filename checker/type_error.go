package checker

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
)

// explainType rewrites the error for a value of the wrong type in the terms of the file format.
func explainType(err error) error {
	e, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	values := map[string]string{"string": "a string", "number": "a number", "bool": "a boolean",
		"array": "an array", "object": "an object"}
	got := cmp.Or(values[e.Value], strings.TrimPrefix(e.Value, "number "))
	if field := strings.TrimPrefix(e.Field, "Op."); field != "" {
		return fmt.Errorf("field %q must be %s, not %.40s", field, expectedForm(e), got)
	}
	return fmt.Errorf("the line must be an object, not %.40s", got)
}

func expectedForm(e *json.UnmarshalTypeError) string {
	switch kind := e.Type.Kind().String(); {
	case kind == "bool":
		return "true or false"
	case strings.HasPrefix(kind, "int"):
		return "an integer"
	case strings.HasPrefix(kind, "uint"):
		return fmt.Sprintf("an integer from 0 to %d", uint64(math.MaxUint64)>>(64-e.Type.Bits()))
	case kind == "string":
		return "a string"
	case e.Type.String() == "[]uint8":
		return "a base64 string"
	case kind == "slice", kind == "array":
		return "an array"
	}
	return "an object"
}
