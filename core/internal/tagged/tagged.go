package tagged

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Field is one optional field of the values that R points to.
type Field[R any] struct {
	tag     uint32
	feature compat.Feature
	isSet   func(R) bool
	code    func(*wire.Codec, R)
}

// Value declares a field that is absent if it is zero. name stands in the error that refuses the field
// before cluster version since.
func Value[R any, V comparable](tag uint32, name string, since compat.Version, field func(R) *V,
	code func(*wire.Codec, *V)) Field[R] {
	return Field[R]{
		tag:     tag,
		feature: compat.Feature{Name: name, Since: since},
		isSet: func(r R) bool {
			var zero V
			return *field(r) != zero
		},
		code: func(c *wire.Codec, r R) { code(c, field(r)) },
	}
}

// List declares a field that is absent if it is empty.
func List[R any, S ~[]E, E any](tag uint32, name string, since compat.Version, field func(R) *S,
	code func(*wire.Codec, *S)) Field[R] {
	return Field[R]{
		tag:     tag,
		feature: compat.Feature{Name: name, Since: since},
		isSet:   func(r R) bool { return len(*field(r)) > 0 },
		code:    func(c *wire.Codec, r R) { code(c, field(r)) },
	}
}

// Each declares a field of every element of a list that the released layout has. It is absent if it is zero in all.
func Each[R, E any, V comparable](tag uint32, name string, since compat.Version, list func(R) []E, field func(*E) *V,
	code func(*wire.Codec, *V)) Field[R] {
	return Field[R]{
		tag:     tag,
		feature: compat.Feature{Name: name, Since: since},
		isSet: func(r R) bool {
			var zero V
			elements := list(r)
			for i := range elements {
				if *field(&elements[i]) != zero {
					return true
				}
			}
			return false
		},
		code: func(c *wire.Codec, r R) {
			elements := list(r)
			for i := range elements {
				code(c, field(&elements[i]))
			}
		},
	}
}

// Fields lists all tagged fields of a type. The zero value has none.
type Fields[R any] struct{ byTag []Field[R] }

// Of makes a list. It panics if a tag is 0 or used twice.
func Of[R any](fields ...Field[R]) Fields[R] {
	fields = slices.Clone(fields)
	slices.SortFunc(fields, func(a, b Field[R]) int { return cmp.Compare(a.tag, b.tag) })
	var previous uint32
	for _, f := range fields {
		if f.tag == previous {
			panic(fmt.Sprintf("tag %d of %s is 0 or taken twice", f.tag, f.feature.Name))
		}
		previous = f.tag
	}
	return Fields[R]{fields}
}

// Within returns the fields of a part as fields of the type that contains it, together with that type's own.
func Within[R, Part any](part func(R) Part, fields Fields[Part], own ...Field[R]) Fields[R] {
	all := slices.Clone(own)
	for _, f := range fields.byTag {
		all = append(all, Field[R]{
			tag:     f.tag,
			feature: f.feature,
			isSet:   func(r R) bool { return f.isSet(part(r)) },
			code:    func(c *wire.Codec, r R) { f.code(c, part(r)) },
		})
	}
	return Of(all...)
}

// Feature returns the newest field that is set, or the zero value.
func (fs Fields[R]) Feature(r R) (newest compat.Feature) {
	for _, f := range fs.byTag {
		if f.feature.Since > newest.Since && f.isSet(r) {
			newest = f.feature
		}
	}
	return newest
}

// Code encodes or decodes the list. When decoding, r's tagged fields must be zero.
func (fs Fields[R]) Code(c *wire.Codec, r R) {
	if c.Decoding {
		fs.decode(c, r)
		return
	}
	var count uint32
	for _, f := range fs.byTag {
		if f.isSet(r) {
			count++
		}
	}
	wire.Uint(c, &count)
	for _, f := range fs.byTag {
		if f.isSet(r) {
			wire.Uint(c, &f.tag)
			f.code(c, r)
		}
	}
}

// decode accepts only the one encoding of each value.
func (fs Fields[R]) decode(c *wire.Codec, r R) {
	var count, previous uint32
	wire.Uint(c, &count)
	for range count {
		var tag uint32
		wire.Uint(c, &tag)
		if c.Err != nil {
			return
		}
		if tag <= previous {
			c.Fail(fmt.Errorf("tag %d follows tag %d", tag, previous))
			return
		}
		previous = tag

		i, known := slices.BinarySearchFunc(fs.byTag, tag, func(f Field[R], tag uint32) int {
			return cmp.Compare(f.tag, tag)
		})
		if !known {
			c.Fail(fmt.Errorf("tag %d is unknown and %w", tag, wire.ErrNewer))
			return
		}
		fs.byTag[i].code(c, r)
		if !fs.byTag[i].isSet(r) {
			c.Fail(fmt.Errorf("tag %d has the zero value", tag))
			return
		}
	}
}

// CodePrefix precedes the released layout of a call or command. When encoding, since is that of
// Fields.Feature; when decoding, it is ignored. The result is 0 without tagged fields, and is for CodeSuffix.
func CodePrefix(c *wire.Codec, since compat.Version) compat.Version {
	if c.Decoding {
		version, rest, err := compat.CutTaggedPrefix(c.Buf)
		c.Buf = rest
		if err != nil {
			c.Fail(err)
		}
		return version
	}
	if since != 0 {
		c.Buf = append(c.Buf, compat.TaggedPrefix)
		wire.Uint(c, &since)
	}
	return since
}

// CodeSuffix follows the released layout of a call or command.
func (fs Fields[R]) CodeSuffix(c *wire.Codec, r R, prefix compat.Version) {
	if prefix == 0 {
		return
	}
	fs.Code(c, r)
	if needed := fs.Feature(r).Since; needed != prefix {
		c.Fail(fmt.Errorf("the tagged fields need cluster version %d, but their prefix says %d", needed, prefix))
	}
}
