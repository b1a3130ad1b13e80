package model

import (
	"cmp"
	"slices"
	"testing"
)

func TestPutAndDeleteAgreeWithAFilter(t *testing.T) {
	const elements = 5
	subset := func(bits int) (list []int) {
		for i := range elements {
			if bits>>i&1 == 1 {
				list = append(list, i)
			}
		}
		return list
	}
	for have := range 1 << elements {
		for keys := range 1 << elements {
			if got := DeleteSorted(subset(have), subset(keys), cmp.Compare); !slices.Equal(got, subset(have&^keys)) {
				t.Fatalf("%v without %v is %v", subset(have), subset(keys), got)
			}
			got := subset(have)
			for _, key := range subset(keys) {
				got = PutSorted(got, key, key, cmp.Compare)
			}
			if !slices.Equal(got, subset(have|keys)) {
				t.Fatalf("%v with %v is %v", subset(have), subset(keys), got)
			}
		}
	}
}
