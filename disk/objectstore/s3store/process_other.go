//go:build !unix

package s3store

import "os/exec"

func killChildrenOnCancel(*exec.Cmd) {}
