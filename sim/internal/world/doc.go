// Package world runs nodes in virtual time on simulated clocks, disks, links and an object
// store, and checks invariants after every step. It calls the packages above it only
// through Injector, Observer and World.Tap.
//
// In a profile of tapedeck-sim bench, the broker's own steps take over half of the time, so a faster
// simulator alone could not double the rate. The raft library makes about 30% of the allocations, and no
// other function more than 4%. Neither profile-guided optimization nor a higher GOGC gives a measurable gain.
package world
