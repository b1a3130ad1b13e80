package call

import (
	"strings"

	"github.com/tapedeck/tapedeck/core/wire"
)

// ReportDamage tells a partition's leader that the sender's replica cannot read some of its messages.
// The sender repeats it for as long as that is so.
type ReportDamage struct{}

// Kind implements Request.
func (m *ReportDamage) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (*ReportDamage) Code(*wire.Codec) {}

// DataLossPrefix begins the warnings of a partition that has lost messages, or may have.
const DataLossPrefix = "data loss: "

// IsDataLoss reports whether a partition's warning begins with DataLossPrefix.
func IsDataLoss(warning string) bool { return strings.HasPrefix(warning, DataLossPrefix) }
