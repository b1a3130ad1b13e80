package world

import (
	"encoding/binary"
	"math"
	"reflect"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// The trace hash covers the time and order of events, the bytes of every packet, every field of every response or
// error, and every write, sync, rename and deletion on a disk or in the object store. It does not cover log lines or
// coverage probes.

// digestResult hashes every field of a response, for the trace.
func digestResult(result call.ClientResult, err *model.Error) uint64 {
	var d digest
	d.Reset()
	d.dynamic(reflect.ValueOf(result))
	d.value(reflect.ValueOf(err))
	return d.Sum64()
}

// digestPacket hashes a packet and the node at the other end of its link.
func digestPacket(peer model.NodeID, packet []byte) uint64 {
	var d digest
	d.ResetWithSeed(xxhash.Sum64String(string(peer)))
	_, _ = d.Write(packet)
	return d.Sum64()
}

// traceDiskChange hashes a change of the node's disk.
func (n *Node) traceDiskChange(c simdisk.Change) {
	var d digest
	d.Reset()
	d.text(c.Op)
	d.text(c.Name)
	d.text(c.NewName)
	d.number(uint64(c.Offset))
	d.bytes(c.Data)
	n.World.Trace.Note(n.World.Loop.Now, n.Index, kindDisk, d.Sum64())
}

// traceChange hashes a change of the object store.
func (b *Objects) traceChange(op, key string, data []byte) {
	var d digest
	d.Reset()
	d.text(op)
	d.text(key)
	d.bytes(data)
	b.w.Trace.Note(b.w.Loop.Now, 0, kindObject, d.Sum64())
}

// digest hashes values by their content. Addresses, map order, package paths and the names of fields and of unexported
// types have no effect, so that moving code keeps the hash. Its writes cannot fail.
type digest struct{ xxhash.Digest }

func (d *digest) number(v uint64) {
	var buf [8]byte
	binary.LittleEndian.PutUint64(buf[:], v)
	_, _ = d.Write(buf[:])
}

func (d *digest) flag(isSet bool) {
	if isSet {
		d.number(1)
	} else {
		d.number(0)
	}
}

func (d *digest) text(s string) {
	d.number(uint64(len(s)))
	_, _ = d.WriteString(s)
}

func (d *digest) bytes(b []byte) {
	d.number(uint64(len(b)))
	_, _ = d.Write(b)
}

// value hashes v and all that it points to, which must have no cycle. As on the wire, nil and empty slices are equal.
func (d *digest) value(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		d.flag(v.Bool())
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		d.number(uint64(v.Int()))
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		d.number(v.Uint())
	case reflect.Float32, reflect.Float64:
		d.number(math.Float64bits(v.Float()))
	case reflect.String:
		d.text(v.String())
	case reflect.Slice, reflect.Array:
		d.elements(v)
	case reflect.Map:
		d.entries(v)
	case reflect.Struct:
		for i := range v.NumField() {
			d.value(v.Field(i))
		}
	case reflect.Pointer:
		d.flag(v.IsNil())
		if !v.IsNil() {
			d.value(v.Elem())
		}
	case reflect.Interface:
		d.dynamic(v.Elem())
	default:
		panic("the trace cannot hash a response that contains a " + v.Type().String())
	}
}

// dynamic hashes the content of an interface. The type's name tells apart results with equal fields.
func (d *digest) dynamic(v reflect.Value) {
	d.flag(v.IsValid())
	if v.IsValid() {
		d.text(exportedName(v.Type()))
		d.value(v)
	}
}

func (d *digest) elements(v reflect.Value) {
	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
		d.bytes(v.Bytes())
		return
	}
	d.number(uint64(v.Len()))
	for i := range v.Len() {
		d.value(v.Index(i))
	}
}

// entries adds up the hashes of a map's entries, so that their order has no effect.
func (d *digest) entries(v reflect.Value) {
	var sum uint64
	for it := v.MapRange(); it.Next(); {
		var entry digest
		entry.Reset()
		entry.value(it.Key())
		entry.value(it.Value())
		sum += entry.Sum64()
	}
	d.number(sum)
}

// exportedName returns the name of a type or of its pointer's target, or "" if that is not exported.
func exportedName(t reflect.Type) string {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	name, _, _ := strings.Cut(t.Name(), "[") // type arguments have package paths
	if name == "" || name[0] < 'A' || name[0] > 'Z' {
		return ""
	}
	return name
}
