package journal

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestFilesWithOtherHardLinksAreNotReused(t *testing.T) {
	dir, backup := scratch(t), scratch(t)
	must(t, os.MkdirAll(backup, folderMode))
	e, l := withSpares(t, dir)
	want := map[string][]byte{}
	for _, spare := range e.spares {
		link := filepath.Join(backup, filepath.Base(spare))
		must(t, os.Link(spare, link))
		data, err := os.ReadFile(link)
		must(t, err)
		want[link] = data
	}
	fill(t, l, 30, 200)
	must(t, l.Close())
	if len(e.spares) >= len(want) {
		t.Fatal("the journal needed no new file")
	}
	for link, data := range want {
		if got, err := os.ReadFile(link); err != nil || !bytes.Equal(got, data) {
			t.Errorf("backup file %s changed (error: %v)", filepath.Base(link), err)
		}
	}
}
