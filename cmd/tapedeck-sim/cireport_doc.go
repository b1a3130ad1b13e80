package main

// The code in cireport*.go writes the results of tapedeck-sim test and exec as JUnit XML and as JSON.
//
// Invariants:
//   - A report of an earlier sweep never survives the start of another.
//   - A sweep that has not passed never yields a report in which all cases pass.
//   - The XML is well-formed, whatever bytes a test has printed.
