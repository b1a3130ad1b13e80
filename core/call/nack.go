package call

import (
	"strings"

	"github.com/tapedeck/tapedeck/core/wire"
)

// MaxNackErrorBytes bounds the error text of a nack. It is the limit of a Pub/Sub attribute value.
const MaxNackErrorBytes = 1024

// NackDetail is what a nack says beyond its offsets; see Nack.
type NackDetail struct {
	Error  string
	Reject bool
}

func (d *NackDetail) code(c *wire.Codec) {
	wire.String(c, &d.Error)
	c.Bool(&d.Reject)
}

// NackError returns text as valid UTF-8 of at most MaxNackErrorBytes. A shortened text ends in "...".
func NackError(text string) string {
	const ellipsis = "..."
	if text = strings.ToValidUTF8(text, "\uFFFD"); len(text) <= MaxNackErrorBytes {
		return text
	}
	return strings.ToValidUTF8(text[:MaxNackErrorBytes-len(ellipsis)], "") + ellipsis
}
