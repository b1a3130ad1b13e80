//go:build !linux

package main

import (
	"errors"
	"time"
)

var errNeedsLinux = errors.New("this scenario needs Linux")

func cpuTime(int) (time.Duration, error) { return 0, errNeedsLinux }

func stallDisk(string) (resume func() error, err error) { return nil, errNeedsLinux }
