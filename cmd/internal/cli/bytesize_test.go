package cli

import "testing"

func TestSizesAreRead(t *testing.T) {
	for text, want := range map[string]ByteSize{
		"0": 0, "4096": 4096, "256MiB": 256 << 20, "1GB": 1e9, "3 KiB": 3 << 10, "17B": 17,
	} {
		var got ByteSize
		if err := got.UnmarshalText([]byte(text)); err != nil || got != want {
			t.Errorf("%q is %d (%v), want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MiB", "-1", "1,5GiB", "9999999999TiB", "5 bananas"} {
		var got ByteSize
		if err := got.UnmarshalText([]byte(text)); err == nil {
			t.Errorf("%q is %d", text, got)
		}
	}
}

func TestCounts(t *testing.T) {
	for want, got := range map[string]string{
		"0 messages": Count(0, "message"), "1 message": Count(1, "message"), "2 messages": Count(2, "message"),
		"1 copy": Count(uint32(1), "copy"), "3 copies": Count(uint32(3), "copy"), "2 batches": Count(2, "batch"),
	} {
		if got != want {
			t.Errorf("%q, not %q", got, want)
		}
	}
}
