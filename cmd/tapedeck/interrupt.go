package main

import (
	"os"
	"time"
)

// sameSignal is how long further signals count as the first one: a supervisor often
// sends it to a process and to its group, and a person's hand may shake.
const sameSignal = time.Second

// heed lets the first signal end the command, and one that comes later than same the
// process, after the least that must not be left behind.
func heed(signals <-chan os.Signal, same time.Duration, stop, abort func()) {
	if _, ok := <-signals; !ok {
		return
	}
	first := time.Now()
	stop()
	for range signals {
		if time.Since(first) >= same {
			abort()
			return
		}
	}
}
