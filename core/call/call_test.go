package call

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// kinds lists one empty message of every kind in the table.
func kinds() (out []message) {
	for k := range byKind {
		if m := create(Kind(k)); m != nil {
			out = append(out, m)
		}
	}
	return out
}

// fill gives every field below v a value of its own, so that a field its Code
// forgets, or codes twice, shows.
func fill(v reflect.Value, n *int) {
	*n++
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), n)
	case reflect.Interface:
		v.Set(reflect.ValueOf(&CreateTopic{Name: "wrapped"}))
	case reflect.Struct:
		for i := range v.NumField() {
			// Six fields are local to a node, and Stored is set by the kind.
			if name := v.Type().Field(i).Name; name != "Unjoined" && name != "Cached" && name != "Stored" &&
				name != "Matches" && name != "Gaps" && v.Field(i).Type() != reflect.TypeFor[[]GroupPartition]() &&
				v.Field(i).Type() != reflect.TypeFor[[]ShareSubscription]() {
				fill(v.Field(i), n)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		for i := range 2 {
			fill(v.Index(i), n)
		}
	case reflect.String:
		v.SetString(fmt.Sprint("s", *n))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int32, reflect.Int64:
		v.SetInt(int64(-*n))
	case reflect.Uint8, reflect.Uint16:
		v.SetUint(uint64(*n % 200))
		if v.Type() == reflect.TypeFor[Consumer]() { // its decoder refuses unknown values
			v.SetUint(uint64(ConsumerShare))
		}
	case reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(*n) << 20)
	default:
		panic("call: a field of kind " + v.Kind().String() + " needs a case here")
	}
}

func TestEveryKindRoundTrips(t *testing.T) {
	for _, m := range kinds() {
		t.Run(strings.TrimPrefix(fmt.Sprintf("%T", m), "*call."), func(t *testing.T) {
			for _, filled := range []bool{false, true} {
				if n := 0; filled {
					fill(reflect.ValueOf(m).Elem(), &n)
				}
				if imported, ok := m.(*ImportGroup); ok { // backups have no leader epochs
					for i := range imported.Offsets {
						imported.Offsets[i].Epoch = 0
					}
				}
				switch m := m.(type) { // these fields travel only in LeadRecovery and RecoveryPlan
				case *RecoverCluster:
					m.WithoutStore = false
				case *RecoveryStatus:
					*m = RecoveryStatus{Planned: m.Planned, Recorded: m.Recorded, AccessSuspended: m.AccessSuspended}
				}
				buf := Encode([]byte("head"), m)
				got, err := Decode(buf[4:])
				if err != nil || !reflect.DeepEqual(got, m) {
					t.Fatalf("%+v became %+v: %v", m, got, err)
				}
				if again := Encode(nil, got); !bytes.Equal(again, buf[4:]) {
					t.Fatalf("encoded to %x, then to %x", buf[4:], again)
				}
				for n := range buf[4:] {
					if _, err := Decode(buf[4 : 4+n : 4+n]); err == nil && n > 0 {
						t.Fatalf("cut at %d of %d: taken", n, len(buf)-4)
					}
				}
				if _, err := Decode(append(buf[4:], 0)); err == nil {
					t.Fatal("a byte too many was passed over")
				}
			}
		})
	}
}

func TestCachedBatchesAreEncodedAsOneRun(t *testing.T) {
	got := Encode(nil, &ReadResult{Cached: wire.Pieces{[]byte("ab"), []byte("c")}, Next: 2})
	if want := Encode(nil, &ReadResult{Run: []byte("abc"), Next: 2}); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestUnknownKindIsAnError(t *testing.T) {
	for _, buf := range [][]byte{nil, {255}, {8, 1}} {
		if m, err := Decode(buf); err == nil {
			t.Errorf("%x became %T", buf, m)
		}
	}
}

type withError struct{ err *model.Error }

func (w *withError) Code(c *wire.Codec) { CodeError(c, &w.err) }

func TestErrorsRoundTrip(t *testing.T) {
	var filled *model.Error
	n := 0
	fill(reflect.ValueOf(&filled).Elem(), &n)
	for _, e := range []*model.Error{nil, {}, filled} {
		got := withError{err: &model.Error{Message: "old"}}
		if err := wire.Decode(wire.Encode(&withError{e}), &got); err != nil || !reflect.DeepEqual(got.err, e) {
			t.Errorf("%+v became %+v: %v", e, got.err, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, m := range kinds() {
		n := 0
		fill(reflect.ValueOf(m).Elem(), &n)
		f.Add(Encode(nil, m))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := Decode(data)
		if err != nil {
			return
		}
		buf := Encode(nil, m)
		again, err := Decode(buf)
		if err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v became %+v: %v", m, again, err)
		}
	})
}

func TestAMessageCountSelectsTheKindOfARead(t *testing.T) {
	counted := Read{Offset: 7, MaxMessages: 300}
	for want, req := range map[Kind]Request{3: &Read{Offset: 7}, 125: &FollowerRead{}, 149: &counted,
		150: &FollowerRead{counted}} {
		got, err := Decode(Encode(nil, req))
		if err != nil || got.Kind() != want || !reflect.DeepEqual(got, req) {
			t.Errorf("kind %d: decoded %+v, %v", want, got, err)
		}
	}
	if _, err := Decode([]byte{149, 0, 0, 0, 0, 0, 0}); err == nil {
		t.Error("a count of 0 was accepted")
	}
}
