package journal

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/tapedeck/tapedeck/disk/record"
)

func TestSyncFailsOnceTheFileIsDeleted(t *testing.T) {
	for name, engine := range engines {
		t.Run(name, func(t *testing.T) {
			dir := scratch(t)
			l, _ := openWith(t, engine(dir))
			defer func() { _ = l.Close() }()
			fill(t, l, 1, 10)
			for _, file := range files(t, dir) {
				must(t, os.Remove(file))
			}
			_, err := l.Append(record.Record{Type: 1, Payload: []byte("lost")})
			if err = errors.Join(err, l.Sync()); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("got %v", err)
			}
		})
	}
}
