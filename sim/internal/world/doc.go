// Package world runs nodes in virtual time on simulated clocks, disks, links and an object
// store, and checks invariants after every step. It calls the packages above it only
// through Injector, Observer and World.Tap.
package world
