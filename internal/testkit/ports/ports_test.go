package ports

import (
	"net"
	"runtime"
	"testing"
)

// 400 random choices among 10,000 ports repeat one with a probability above 99.9%.
func TestAPortIsHandedOutOnce(t *testing.T) {
	seen := map[string]bool{}
	for range 4 {
		addresses, err := Reserve(100)
		if err != nil {
			t.Fatal(err)
		}
		for _, address := range addresses {
			seen[address] = true
		}
		runtime.GC()
	}
	if len(seen) != 400 {
		t.Fatalf("400 reservations returned %d addresses", len(seen))
	}
}

func TestAServerCanListenOnAReservedPort(t *testing.T) {
	addresses, err := Reserve(1)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", addresses[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	if tryReserve(addresses[0]) {
		t.Error("the port was handed out again while its server was down")
	}
}
