package callnet

import (
	"bytes"
	"encoding/binary"
	"testing"

	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

func TestLargeRunsAreNotCopied(t *testing.T) {
	large := &tapedeckv1.BatchRange{Partition: 1, To: 9, Attempt: 2, Run: bytes.Repeat([]byte("ab"), 1<<20)}
	small := &tapedeckv1.BatchRange{From: 3, To: 4, Run: []byte("c")}
	for name, want := range map[string]proto.Message{
		"no ranges": &tapedeckv1.FetchResponse{NextOffset: 7},
		"small":     &tapedeckv1.FetchResponse{Ranges: []*tapedeckv1.BatchRange{small}},
		"fetch":     &tapedeckv1.FetchResponse{NextOffset: 9, Ranges: []*tapedeckv1.BatchRange{large}},
		"pull": &tapedeckv1.PullResponse{Member: "m", PullSequence: 5, NearerAddress: new(""),
			Skipped: []*tapedeckv1.SkippedRange{{To: 1}}, Ranges: []*tapedeckv1.BatchRange{small, large, {}, large}},
	} {
		_, parts, err := encodeResponse(make([]byte, answerBytes), want)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range parts {
			if len(p) > minSharedBytes && &p[0] != &large.Run[0] {
				t.Errorf("%s: %d bytes were copied", name, len(p))
			}
		}
		whole, got := bytes.Join(parts, nil), want.ProtoReflect().New().Interface()
		if size := int(binary.LittleEndian.Uint32(whole)); size != len(whole)-sizeBytes {
			t.Errorf("%s: the length is %d, want %d", name, size, len(whole)-sizeBytes)
		}
		for _, decode := range []func([]byte, any) error{decode, decodeResponse} {
			if err := decode(whole[answerBytes:], got); err != nil || !proto.Equal(got, want) {
				t.Errorf("%s: the decoded response differs (error: %v)", name, err)
			}
		}
		if clear(whole); name != "no ranges" && proto.Equal(got, want) {
			t.Errorf("%s: decoding copied the runs", name)
		}
	}
}

func FuzzDecodeResponse(f *testing.F) {
	valid, err := proto.Marshal(&tapedeckv1.PullResponse{Member: "m", PullSequence: 2,
		Ranges: []*tapedeckv1.BatchRange{{To: 1, Run: []byte("run")}, {Partition: 1}}})
	if err != nil {
		f.Fatal(err)
	}
	for i := range len(valid) + 1 {
		f.Add(valid[:i])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var got, want tapedeckv1.PullResponse
		err, wantErr := decodeResponse(b, &got), proto.Unmarshal(b, &want)
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(&got, &want) {
			t.Errorf("got %v, %v; want %v, %v", &got, err, &want, wantErr)
		}
	})
}
