package schedule

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// FormatID returns the ID that clients see. Besides the offset it has the staging topic and the
// number of restores before the message, so that it never names another message.
func FormatID(staging *model.Topic, id model.Offset) string {
	restores := 0
	for i, end := range staging.RestoredEnds {
		if end <= id {
			restores = i + 1
		}
	}
	return fmt.Sprintf("%d-%d-%d", staging.ID, restores, id)
}

// parseID returns the offset in an ID, and whether the text has the form of one. The ID belongs to
// a staging topic if FormatID returns the same text.
func parseID(text string) (id model.Offset, ok bool) {
	parts := strings.SplitN(text, "-", 3)
	for _, part := range parts {
		n, err := strconv.ParseUint(part, 10, 64)
		if err != nil {
			return 0, false
		}
		id = model.Offset(n)
	}
	return id, len(parts) == 3
}
