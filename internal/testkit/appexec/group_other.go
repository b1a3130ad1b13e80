//go:build !unix

package appexec

import (
	"errors"
	"os/exec"
)

type processGroup struct{ id int }

func newProcessGroup() (*processGroup, error) { return nil, errors.New("exec needs Linux or macOS") }

func (*processGroup) adopt(*exec.Cmd) {}
func (*processGroup) kill() error     { return nil }
func (*processGroup) close()          {}
