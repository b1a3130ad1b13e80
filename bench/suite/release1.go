//go:build release1

package main

import (
	"context"
	"errors"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
	"github.com/tapedeck/tapedeck/internal/harness"
)

func benchTiering(context.Context, *harness.Stage, int64, string) error { return errors.ErrUnsupported }

func newBatchTopic(*topic) workload.Topic { panic("release 1 has no batch APIs") }
