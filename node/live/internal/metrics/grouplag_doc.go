package metrics

// The code in grouplag*.go reads the lag of many consumer groups. Groups often share topics, so it asks each
// partition for its end once, however many groups read it.
//
// Call Describe and then Locate: in that order, no end is older than the offset that it is compared with.
// A diagnosis also needs Measure, which asks for the messages at each group's own offsets.
