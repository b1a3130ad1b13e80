package batch

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// The TypeScript client's tests read the same file. Its murmur2 partitions are those of Kafka's Java client 4.4.0.
func TestKeyHashVectors(t *testing.T) {
	data, err := os.ReadFile("testdata/key_hashes.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors []struct {
		KeyHex, Hash          string
		Partitions, Partition uint32
		Murmur2Partition      model.Partition
	}
	if err := json.Unmarshal(data, &vectors); err != nil || len(vectors) == 0 {
		t.Fatalf("%d vectors, error %v", len(vectors), err)
	}
	for _, v := range vectors {
		key, err := hex.DecodeString(v.KeyHex)
		hash, partition := fmt.Sprintf("%016x", KeyHash(key)), uint32(PartitionFor(key, v.Partitions, model.XXH64))
		if err != nil || hash != v.Hash || partition != v.Partition {
			t.Errorf("got hash %s, partition %d, error %v; want %+v", hash, partition, err, v)
		}
		if got := PartitionFor(key, v.Partitions, model.Murmur2); got != v.Murmur2Partition {
			t.Errorf("got the murmur2 partition %d; want %+v", got, v)
		}
	}
}
