package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
)

const (
	// archivePartitions is so large that a short wait for each partition adds up to a stall.
	archivePartitions = 225
	// archiveReaders limits the clients that read the archive. During an outage, each costs about a fifth of a core.
	archiveReaders = 3
)

// flakyStore is an S3 bucket on loopback that can be made unavailable.
type flakyStore struct {
	*httptest.Server
	bucket s3test.MockBucket
	isDown atomic.Bool
}

// startStore also puts static credentials into the environment, and turns off the search for others.
func startStore() *flakyStore {
	s3test.Configure(func(name, value string) { _ = os.Setenv(name, value) }) // the names are valid
	s := &flakyStore{}
	s.Server = httptest.NewServer(s)
	return s
}

func (s *flakyStore) url() string { return "s3://bucket/matrix?endpoint=" + s.URL }

// ServeHTTP implements http.Handler.
func (s *flakyStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.isDown.Load() {
		s3test.MockFail(w, http.StatusServiceUnavailable, "ServiceUnavailable")
		return
	}
	s.bucket.ServeHTTP(w, r)
}

// createArchive creates a topic with one record in each partition, and waits until all are only in the store.
func (r *processRun) createArchive(ctx context.Context) error {
	create := fmt.Sprintf("topic create %s --partitions %d --local-retention 1s --timeout 1m", archiveTopic,
		archivePartitions)
	if err := r.tapedeck.CLI().RunAll(ctx, create); err != nil {
		return err
	}
	if err := seedTopic(ctx, archiveTopic, archivePartitions); err != nil {
		return err
	}
	native, err := connectNative()
	if err != nil {
		return err
	}
	defer native.Close()
	return r.tapedeck.Await(ctx, 2*stepTimeout, func(ctx context.Context) error {
		topic, err := native.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: archiveTopic})
		for _, p := range topic.GetPartitions() {
			if p.GetTiering().GetLocalStart() == 0 {
				return fmt.Errorf("a partition is not evicted: %v", p)
			}
		}
		return err
	})
}
