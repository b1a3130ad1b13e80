package clientcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// confirmSkip asks before a seek or a reset passes over unread messages. It does not read an input that is no terminal,
// which may belong to the script around the command.
func confirmSkip(ctx context.Context, std *cli.Stdio, count uint64, reader string) error {
	question := fmt.Sprintf("this would skip %s that %s has not finished", cli.Count(count, "message"), reader)
	if !cli.IsTerminal(std.In) {
		return errors.New(question + "; nothing was changed\n  to skip them, add --yes")
	}
	std.Notef("%s. Type yes to continue:", question)
	return cli.Interruptible(ctx, func() error {
		line, _ := bufio.NewReader(std.In).ReadString('\n') // an end of input is a no
		if strings.TrimSpace(line) != "yes" {
			return errors.New("nothing was changed; type yes or pass --yes")
		}
		return nil
	})
}
