package subscription

// The code in health*.go measures the progress of one subscription for its diagnosis. It is a coordinator leader's memory,
// so a failover starts the measurements again. It has no timer.
//
// The caller must:
//
//  1. Call Observe before it serves a request, if Due says so, and always before Describe. Only requests and
//     expiring leases change the state, so what Observe sees has held since shortly after the previous call.
//  2. Report every ack and nack, and call Reset after a seek.
