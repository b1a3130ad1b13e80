package call

import (
	"errors"
	"slices"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Scope limits a shared-mode pull to some partitions. A member can have one pull for each of several scopes at a time.
// A nil Scope has all partitions, and none changes after its first use.
type Scope struct {
	Partitions []model.Partition // ascending; at least one
	// Window lowers the number of messages in a partition that can be leased or await redelivery; 0: it does not.
	Window uint32
}

// Validate checks the order of the partitions.
func (s *Scope) Validate() *model.Error {
	isValid := len(s.Partitions) > 0 && len(s.Partitions) <= model.MaxPartitions
	for i := 1; isValid && i < len(s.Partitions); i++ {
		isValid = s.Partitions[i-1] < s.Partitions[i]
	}
	if !isValid {
		return model.Invalid("scope", "must have 1 to %d partitions in ascending order", model.MaxPartitions)
	}
	return nil
}

// Has reports whether the scope includes a partition.
func (s *Scope) Has(p model.Partition) bool {
	if s == nil {
		return true
	}
	_, found := slices.BinarySearch(s.Partitions, p)
	return found
}

// Equal reports whether two scopes have the same partitions.
func (s *Scope) Equal(other *Scope) bool {
	if s == nil || other == nil {
		return s == other
	}
	return slices.Equal(s.Partitions, other.Partitions)
}

// Covers reports whether s has all partitions of another scope.
func (s *Scope) Covers(other *Scope) bool {
	if s == nil || other == nil {
		return s == nil
	}
	return s.Equal(other) || !slices.ContainsFunc(other.Partitions, func(p model.Partition) bool { return !s.Has(p) })
}

func scopeField[T any](tag uint32, field func(*T) **Scope) tagged.Field[any] {
	return tagged.Value(tag, shareGroups, compat.V6, from(field), codeScope)
}

func codeScope(c *wire.Codec, field **Scope) {
	if *field == nil {
		*field = &Scope{}
	}
	s := *field
	wire.Slice(c, &s.Partitions, wire.Uint[model.Partition])
	wire.Uint(c, &s.Window)
	if c.Decoding && c.Err == nil && len(s.Partitions) == 0 {
		c.Fail(errors.New("a scope must have a partition"))
	}
}
