package call

import "github.com/tapedeck/tapedeck/core/wire"

// ReportDamage tells a partition's leader that the sender's replica cannot read some of its messages.
// The sender repeats it for as long as that is so.
type ReportDamage struct{}

// Kind implements Request.
func (m *ReportDamage) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (*ReportDamage) Code(*wire.Codec) {}
