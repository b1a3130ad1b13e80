package cli

// The code in overview*.go arranges the help of tapedeck and tapedeck-sim: examples, and commands and flags in groups.
