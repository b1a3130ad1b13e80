package model

// The code in sorted*.go changes sorted slices in place. It finds elements by binary search and moves the
// others as blocks, so a change neither allocates nor visits them.
