package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// enclosingMessage returns the type of the innermost message that is still open at the end
// of prefix, which is the beginning of a JSON document of type root.
func enclosingMessage(root protoreflect.MessageDescriptor, prefix []byte) protoreflect.MessageDescriptor {
	open := []protoreflect.MessageDescriptor{root} // an array has the type of its elements
	key := ""                                      // the previous token, if it was a string
	for decoder := json.NewDecoder(bytes.NewReader(prefix)); ; {
		current := open[len(open)-1]
		token, err := decoder.Token()
		if err != nil {
			return current
		}
		switch token {
		case json.Delim('{'), json.Delim('['):
			field := cmp.Or(current.Fields().ByJSONName(key), current.Fields().ByTextName(key))
			if field != nil && field.Message() != nil {
				current = field.Message()
			}
			open = append(open, current)
		case json.Delim('}'), json.Delim(']'): // the decoder rejects unbalanced delimiters
			open = open[:len(open)-1]
		}
		key, _ = token.(string)
	}
}
