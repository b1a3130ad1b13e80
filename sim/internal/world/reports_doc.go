package world

// The code in reports*.go compares what a simulated cluster tells its operator with what is true: the
// cluster and topic status, the planned moves, and the conditions of the shipped alerts.
//
// Nodes need time to notice a failure. The caller therefore keeps the faults unchanged, on a
// network without loss, and repeats Compare until it finds no difference or a deadline passes.
