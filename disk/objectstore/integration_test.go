//go:build integration

package objectstore_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/disk/objectstore/s3store"
	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

func testLongList(t *testing.T, s objectstore.Store) {
	var keys []string
	for i := range 1030 { // more than one page in every store
		keys = append(keys, fmt.Sprintf("%04d", i))
		expect(t, put(s, keys[i], keys[i]), nil)
	}
	expectList(t, s, keys, "", "", 2000)
	expectList(t, s, keys, "", "0001", 1026)
}

func TestIntegrationLongLists(t *testing.T) {
	s, err := filestore.Open(t.TempDir(), 1)
	expect(t, err, nil)
	testLongList(t, s)
	testLongList(t, simstore.New())
}

func TestIntegrationS3(t *testing.T) {
	s3test.Configure(t.Setenv)
	binary, err := s3test.Install("../..")
	expect(t, err, nil)
	server := &s3test.Server{Binary: binary, Dir: t.TempDir()}
	expect(t, server.Start(), nil)
	defer server.Stop()
	openURL := func(t *testing.T, url string) objectstore.Store {
		s, err := s3store.Open(url, 8)
		expect(t, err, nil)
		return s
	}
	open := func(t *testing.T) objectstore.Store { return openURL(t, server.URL(t.Name())) }
	runContract(t, open)
	t.Run("long-list", func(t *testing.T) { testLongList(t, open(t)) })
	t.Run("concurrent", func(t *testing.T) { testConcurrentPuts(t, open(t)) })

	t.Run("corrupt-upload", func(t *testing.T) {
		s := open(t)
		// The body changes between the checksum and the upload.
		if s.Put("a", splitBody{strings.NewReader("gooddiff"), strings.NewReader("")}, 4) == nil {
			t.Error("a corrupt upload was accepted")
		}
		expectGet(t, s, "a", "", objectstore.ErrNotFound)
	})
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "wrong")
			expectGet(t, open(t), "a", "", objectstore.ErrConfig)
		})
	}
	expectGet(t, openURL(t, strings.Replace(server.URL(""), s3test.Bucket, "wrong", 1)), "a", "", objectstore.ErrConfig)
}
