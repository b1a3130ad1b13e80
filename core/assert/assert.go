// Package assert stops a node whose own state is inconsistent, before it stores or sends anything that follows from it.
//
// Assert only what the code itself guarantees. A request, a packet or stored bytes can hold anything, so a
// check of them returns an error. Assertions are on in every build.
package assert

import "fmt"

// That panics unless the invariant holds. State the invariant, not the failure: "a lease has a member".
func That(holds bool, invariant string) {
	if !holds {
		panic("broken invariant: " + invariant)
	}
}

// NoError panics if an operation that cannot fail has failed.
func NoError(err error, invariant string) {
	if err != nil {
		panic(fmt.Sprintf("broken invariant: %s: %v", invariant, err))
	}
}
