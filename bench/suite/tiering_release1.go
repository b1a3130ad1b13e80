//go:build release1

package main

import (
	"context"
	"errors"

	"github.com/tapedeck/tapedeck/internal/harness"
)

func benchTiering(context.Context, *harness.Stage, int64) error { return errors.ErrUnsupported }
