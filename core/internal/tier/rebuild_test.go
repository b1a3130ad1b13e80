package tier

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestRebuildCountsNoClockStepAsAge(t *testing.T) {
	const stepped = model.Wall(200 * time.Hour)
	b := Rebuild{objects: []candidate{
		{Ref: Ref{Base: 0, End: 5, FirstTime: 1, LastTime: 2, Bytes: 1}},
		{Ref: Ref{Base: 5, End: 9, FirstTime: stepped, LastTime: stepped, Bytes: 1}},
	}}
	refs := b.Log().Refs
	if len(refs) != 2 || refs[0].LastAged != stepped || refs[1].LastAged != stepped {
		t.Errorf("rebuilt %+v, want two objects of the same age", refs)
	}
}
