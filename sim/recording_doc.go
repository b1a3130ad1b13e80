package sim

// The code in recording*.go samples packets, requests, elections and offsets for the run viewer.
// A recording has a bounded size and does not affect the run.
