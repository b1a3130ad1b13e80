package batch

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/model"
)

func drawStamped(t *rapid.T, c Compression) View {
	messages := make([]Message, rapid.IntRange(1, 20).Draw(t, "count"))
	for i := range messages {
		messages[i] = Message{Key: []byte{byte(i)}, Payload: make([]byte, rapid.IntRange(0, 300).Draw(t, "size")),
			Attributes: []Attribute{{"a", "b"}}[:i%2]}
	}
	v := Encode(messages, Options{Producer: 1, Epoch: 1, Sequence: 100, Compression: c,
		Pack: func(dst, raw []byte) []byte { return append(dst, s2.Encode(nil, raw)...) }})
	v.StampWith(100, 7, Stamped)
	return v
}

func TestSlicesHoldTheirRange(t *testing.T) {
	decode := func(_ Compression, packed []byte, _ int) ([]byte, error) { return s2.Decode(nil, packed) }
	rapid.Check(t, func(t *rapid.T) {
		v := drawStamped(t, rapid.SampledFrom([]Compression{None, S2}).Draw(t, "compression"))
		all, err := v.Messages(decode)
		if err != nil {
			t.Fatal(err)
		}
		calls, original := 0, v.Clone()
		s := Slicer{Unpack: func(c Compression, b []byte, n int) ([]byte, error) { calls++; return decode(c, b, n) }}
		for range 5 {
			first := rapid.IntRange(0, len(all)-1).Draw(t, "first")
			end := rapid.IntRange(first+1, len(all)).Draw(t, "end")
			from, to := model.Offset(100+first), model.Offset(100+end)
			run, err := s.Run([]View{v}, from, to)
			if err != nil || len(run) > len(Encode(all[first:end], Options{})) {
				t.Fatalf("%d bytes, error %v", len(run), err)
			}
			slice, err := Parse(run)
			if err != nil || slice.AppendTime() != 7 || uint64(slice.Sequence()) != uint64(slice.Base()) {
				t.Fatalf("header %x, error %v", run[:HeaderSize], err)
			}
			if slice.Base() != from || slice.Next() != to {
				t.Fatalf("[%d, %d) is sent for [%d, %d)", slice.Base(), slice.Next(), from, to)
			}
			got, err := (&Slicer{Unpack: decode}).Messages(slice, from, to)
			if err != nil || !reflect.DeepEqual(got, all[first:end]) {
				t.Fatalf("messages %v, error %v", got, err)
			}
		}
		if calls > 1 || !bytes.Equal(v, original) {
			t.Fatalf("the batch changed or was decompressed %d times", calls)
		}
	})
}

func TestRunJoinsOnlyAdjacentBatchesInPlace(t *testing.T) {
	var stored []byte
	for offset := range model.Offset(3) {
		v := Encode([]Message{{Payload: []byte{byte(offset)}}}, Options{})
		v.StampWith(offset, 7, Stamped)
		stored = append(stored, v...)
	}
	views, err := SplitShared(stored)
	if err != nil {
		t.Fatal(err)
	}
	run, err := new(Slicer).Run(views[:2], 0, 2)
	if err != nil || &run[0] != &stored[0] || !bytes.Equal(run, slices.Concat(views[0], views[1])) {
		t.Errorf("adjacent batches were copied or changed: %v", err)
	}
	run, err = new(Slicer).Run([]View{views[0], views[2]}, 0, 3)
	if err != nil || !bytes.Equal(run, slices.Concat(views[0], views[2])) {
		t.Errorf("batches with a gap were joined wrongly: %v", err)
	}
}

func TestRunsCoverTheRangeAndShareLargeBatches(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var views []View
		for i, size := range rapid.SliceOfN(rapid.SampledFrom([]int{1, MinSharedRun}), 1, 6).Draw(t, "sizes") {
			v := Encode([]Message{{Payload: make([]byte, size)}, {Payload: make([]byte, size)}}, Options{})
			v.StampWith(model.Offset(2*i), 7, Stamped)
			views = append(views, v)
		}
		next := model.Offset(rapid.IntRange(0, 1).Draw(t, "from"))
		end := max(model.Offset(2*len(views)-rapid.IntRange(0, 1).Draw(t, "cut")), next+1)
		want, _ := new(Slicer).Run(views, next, end)
		var got []byte
		err := new(Slicer).Runs(views, next, end, func(from, to model.Offset, run []byte) {
			parts, err := SplitShared(run)
			if err != nil || from != next || parts[0].Base() > from || parts[len(parts)-1].Next() < to {
				t.Fatalf("part [%d, %d) after %d: %v", from, to, next, err)
			}
			for _, v := range parts {
				if v.Count() == 2 && len(v) > MinSharedRun && &v[0] != &views[v.Base()/2][0] {
					t.Fatalf("the large batch at offset %d was copied", v.Base())
				}
			}
			got, next = append(got, run...), to
		})
		if err != nil || next != end || !bytes.Equal(got, want) {
			t.Fatalf("ended at %d of %d, with %d of %d bytes: %v", next, end, len(got), len(want), err)
		}
	})
}

func TestVerifyAgreesWithMessages(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := drawStamped(t, None)
		v[rapid.IntRange(HeaderSize, len(v)-1).Draw(t, "position")] = rapid.Byte().Draw(t, "value")
		if _, err := v.Messages(nil); (err == nil) != (v.Verify(nil) == nil) {
			t.Fatalf("Messages: %v; Verify: %v", err, v.Verify(nil))
		}
	})
}
