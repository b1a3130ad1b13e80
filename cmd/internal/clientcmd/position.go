package clientcmd

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// position is a message's place in a topic. The topic is empty if the text named none.
type position struct {
	topic     string
	partition uint32
	offset    uint64
}

// positionForm covers every notation that a command prints: 0/17, 0:17 and logs/0@17.
var positionForm = regexp.MustCompile(`^(?:([^/]+)/)?(\d+)[/:@](\d+)$`)

func parsePosition(text string) (position, error) {
	if m := positionForm.FindStringSubmatch(strings.TrimSpace(text)); m != nil {
		partition, partitionErr := strconv.ParseUint(m[2], 10, 32)
		offset, offsetErr := strconv.ParseUint(m[3], 10, 64)
		if partitionErr == nil && offsetErr == nil {
			return position{m[1], uint32(partition), offset}, nil
		}
	}
	return position{}, fmt.Errorf("invalid message position %q; use PARTITION/OFFSET, such as 0/17", text)
}

// checkTopic returns an error if the position names another topic.
func (p position) checkTopic(topic string) error {
	if p.topic != "" && p.topic != topic {
		return fmt.Errorf("the position is in topic %q, not in %q", p.topic, topic)
	}
	return nil
}

// offsetFlag is an offset, or a position, which also selects the partition.
type offsetFlag struct {
	position
	isPosition bool
}

// Decode implements kong.MapperValue.
func (f *offsetFlag) Decode(ctx *kong.DecodeContext) (err error) {
	token, err := ctx.Scan.PopValue("offset")
	if err != nil {
		return err
	}
	text := strings.TrimSpace(token.String())
	for _, base := range []int{10, 0} { // 010 is ten
		if offset, err := strconv.ParseUint(text, base, 64); err == nil {
			*f = offsetFlag{position: position{offset: offset}}
			return nil
		}
	}
	if cli.Negative.MatchString(text) {
		return fmt.Errorf("%s is below the minimum of 0", text)
	}
	if f.position, err = parsePosition(text); err != nil {
		return fmt.Errorf("%q is neither an offset nor a position such as 0/17", text)
	}
	f.isPosition = true
	return nil
}
