package world

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// changeEachField changes one scalar, length or pointer in v at a time, and calls changed after each.
func changeEachField(t *testing.T, v reflect.Value, path string, changed func(path string)) {
	switch {
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("a")
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		defer changeEachField(t, v.Elem(), path, changed)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		defer changeEachField(t, v.Index(0), path+"[0]", changed)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			changeEachField(t, v.Field(i), path+"."+v.Type().Field(i).Name, changed)
		}
		return
	default:
		t.Fatalf("%s: cannot change a %v", path, v.Type())
	}
	changed(path)
}

func TestEachFieldOfAResponseChangesItsDigest(t *testing.T) {
	seen := map[uint64]string{}
	for _, result := range []call.ClientResult{&call.PublishResult{}, &call.FetchResult{}, &call.PullResult{},
		&call.AckCallResult{}, &call.SeekResult{}, &call.GetSubscriptionResult{}, &call.MemberHeartbeatResult{}} {
		changeEachField(t, reflect.ValueOf(result).Elem(), fmt.Sprintf("%T", result), func(path string) {
			sum := digestResult(result, nil)
			if other, ok := seen[sum]; ok {
				t.Errorf("a change of %s gives the same digest as one of %s", path, other)
			}
			seen[sum] = path
		})
	}

	err := &model.Error{}
	before := digestResult(nil, err)
	changeEachField(t, reflect.ValueOf(err).Elem(), "Error", func(path string) {
		sum := digestResult(nil, err)
		if sum == before {
			t.Errorf("a change of %s keeps the digest", path)
		}
		before = sum
	})
}

func TestDigestDependsOnlyOnContent(t *testing.T) {
	type first struct{ counts map[int]*int }
	type second struct{ renamed map[int]*int }
	counts := func(last int) map[int]*int {
		m := map[int]*int{100: &last}
		for i := range 100 {
			m[i] = &i
		}
		return m
	}
	want := digestResult(&first{counts(1)}, nil)
	if digestResult(&second{counts(1)}, nil) != want {
		t.Error("the digest depends on addresses, map order or unexported names")
	}
	if digestResult(&first{counts(2)}, nil) == want {
		t.Error("the digest ignores a map's values")
	}

	// This type stands for call.SeekResult after a move to another package.
	type SeekResult call.SeekResult
	if digestResult(&SeekResult{}, nil) != digestResult(&call.SeekResult{}, nil) {
		t.Error("the digest depends on the package")
	}
}

func TestOneByteChangesTheTraceHash(t *testing.T) {
	for name, emit := range map[string]func(n *Node, data []byte) error{
		"file": func(n *Node, data []byte) error {
			f, err := n.fs.Create("file")
			if err != nil {
				return err
			}
			_, err = f.WriteAt(data, 0)
			return errors.Join(err, f.Close())
		},
		"object": func(n *Node, data []byte) error {
			store := simstore.New()
			n.World.Objects.Attach(store)
			return store.Put("key", bytes.NewReader(data), int64(len(data)))
		},
		"response whose client has given up": func(n *Node, data []byte) error {
			n.pending[1] = &request{w: n.World, node: n, call: &call.GetCluster{}}
			n.Reply(1, nil, &model.Error{Field: string(data)})
			return nil
		},
	} {
		hash := func(data string) uint64 {
			w := startNewCluster(t, compat.Latest())
			w.Run(time.Second, nil)
			if err := emit(w.Nodes[0], []byte(data)); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			return w.Trace.Hash()
		}
		want := hash("abc")
		if hash("abc") != want {
			t.Errorf("%s: equal bytes give different hashes", name)
		}
		if hash("abd") == want {
			t.Errorf("%s: a changed byte keeps the hash", name)
		}
	}
}
