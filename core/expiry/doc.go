// Package expiry decides when a token, a client certificate or an unused subscription is reported as expiring.
//
// The notice period is the last quarter of the lifetime, and at most three weeks. Tools that renew a credential do so
// earlier, usually after two thirds. Anything that lives for less than a week is meant to expire, and gets no notice.
// A notice ends with the expiry, so nothing that was abandoned is reported for ever.
//
// The package has no clock and no locks. Its lists have a fixed maximum size.
package expiry
