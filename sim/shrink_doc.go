package sim

// The code in shrink*.go reduces a failing run to a smaller one with the same finding.
