package client

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// This file checks the numbers that programs pass. Zero selects the default, and the largest value means no limit.

const (
	// minTimeLimit tells a time limit from a number without a unit, such as 30, which would end everything at once.
	minTimeLimit = time.Millisecond
	// forever replaces longer times, which would overflow when they are added to a clock's reading.
	forever = 50 * 365 * 24 * time.Hour
	// maxBuffer and maxConcurrency replace larger numbers. Each handler is a goroutine.
	maxBuffer      = 1 << 30
	maxConcurrency = 100_000
)

func checkTimeLimit(option string, limit time.Duration) *model.Error {
	switch {
	case limit < 0:
		return model.Invalid(option, "is %v; use a positive time, or 0 for the default", limit)
	case limit > 0 && limit < minTimeLimit:
		return model.Invalid(option, "is only %v; multiply the number by a unit, such as time.Second", limit)
	}
	return nil
}

func checkSizes(option string, sizes ...int) *model.Error {
	for _, size := range sizes {
		if size < 0 {
			return model.Invalid(option, "is %d; use a positive number, or 0 for the default", size)
		}
	}
	return nil
}

// complete checks a producer's options, and brings them within the range that works.
func (c *producerConfig) complete() *model.Error {
	s := &c.session
	if err := cmp.Or(
		checkTimeLimit("WithDeliveryTimeout", s.DeliveryTimeout),
		checkSizes("WithBatchLimits", s.MaxBatchBytes, s.MaxBatchMessages),
		checkSizes("WithPendingLimits", s.MaxPendingBytes, s.MaxPendingMessages),
		checkSizes("WithInFlight", s.InFlight),
	); err != nil {
		return err
	}
	if !s.NoProducer {
		if err := model.ValidateName("WithProducerName", s.Name); err != nil {
			return err
		}
	}
	s.DeliveryTimeout = min(cmp.Or(s.DeliveryTimeout, session.DefaultDeliveryTimeout), forever)
	// A message would otherwise fail before its first attempt.
	s.Linger = min(s.Linger, s.DeliveryTimeout/2)
	return nil
}

// complete checks a subscriber's options, and brings them within the range that works.
func (c *subscriberConfig) complete() *model.Error {
	s := &c.session
	// A static member with a random name would keep its partitions after it has ended, and never return.
	if s.Member == "" && !s.Static {
		s.Member = model.MemberID(randomName("go"))
	}
	if err := cmp.Or(
		model.ValidateName("WithMember", string(s.Member)),
		checkTimeLimit("WithMaxExtension", c.maxExtension),
		checkTimeLimit("WithPullWait", max(s.Wait, 0)),
		checkSizes("WithBuffer", s.MaxBuffered),
		checkSizes("WithBufferBytes", s.MaxBufferedBytes),
		checkSizes("WithConcurrency", c.concurrency),
	); err != nil {
		return err
	}
	s.MaxBuffered = min(cmp.Or(s.MaxBuffered, session.DefaultBuffer), maxBuffer)
	s.MaxMessages = uint32(min(max(s.MaxBuffered/2, 1), 10_000))
	c.concurrency = min(c.concurrency, s.MaxBuffered, maxConcurrency)
	c.maxExtension = min(c.maxExtension, forever)
	c.batchWait = min(c.batchWait, forever)
	s.Wait = min(s.Wait, forever)
	s.AckInterval = min(s.AckInterval, forever)
	return nil
}
