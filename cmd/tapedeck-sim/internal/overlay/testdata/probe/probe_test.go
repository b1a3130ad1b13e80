// Package probe prints a digest of everything that usually differs between runs of a Go program.
package probe

import (
	"context"
	cryptorand "crypto/rand"
	"crypto/sha256"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"
)

var garbage []byte

func TestProbe(t *testing.T) {
	go func() { // disturbs the scheduler, the heap and the random numbers in real time
		for {
			garbage = make([]byte, time.Now().UnixNano()%(1<<18)+rand.Int64N(8))
			time.Sleep(time.Millisecond)
		}
	}()
	time.Sleep(5 * time.Millisecond)
	before := mapOrder()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		digest, counter := sha256.New(), 0
		note := func(values ...any) {
			mu.Lock()
			defer mu.Unlock()
			_, _ = fmt.Fprintln(digest, values...)
		}
		note(before)
		pool := sync.Pool{New: func() any { return rand.Int() }}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		cached := weak.Make(new([100]int))
		var all sync.WaitGroup
		for i := range 300 {
			all.Go(func() {
				mu.Lock()
				read := counter
				mu.Unlock()
				mu.Lock()
				counter = read + 1
				mu.Unlock()

				child, stop := context.WithCancel(ctx)
				defer stop()
				value := pool.Get()
				note(i, value, cryptorand.Text(), mapOrder())
				pool.Put(value)
				_, _ = os.ReadFile("probe_test.go")
				next, end := iter.Pull(func(yield func(int) bool) { runtime.Gosched(); yield(i) })
				note(next())
				end()
				select {
				case <-time.After(time.Millisecond):
					note("first")
				case <-time.After(time.Millisecond):
					note("second")
				}
				mu.Lock()
				time.Sleep(time.Millisecond) // would stop the clock of an ordinary runtime
				mu.Unlock()
				<-child.Done()
				note(i, cached.Value() == nil)
			})
		}
		all.Wait()
		fmt.Printf("digest %x, lost updates %v\n", digest.Sum(nil), counter < 300)
	})
}

func mapOrder() (order []int) {
	type pair struct {
		p *int
		s string
	}
	m := map[any]int{}
	for i := range 20 {
		m[new(int)], m[pair{new(int), "a"}], m[fmt.Sprint(i)], m[make(chan int)] = i, i, i, i
	}
	for key := range m {
		order = append(order, m[key])
	}
	return order
}
