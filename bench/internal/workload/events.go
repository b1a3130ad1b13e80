package workload

import (
	"bytes"
	"fmt"
	"math/rand/v2"
)

// eventBytes is the size of a JSON event with its stamp.
const eventBytes = 430

// The load generator overwrites the 16 leading spaces with its stamp.
const eventFormat = `                {"event_id":"%016x","type":%q,"time":"2026-03-14T09:%02d:%02d.%03dZ",` +
	`"user":{"id":%d,"country":%q,"plan":%q},"page":{"url":"https://shop.example.com/products/%d",` +
	`"referrer":"https://www.example.com/search"},"device":{"os":%q,"app_version":"5.12.0","language":"en-US"},` +
	`"amount_cents":%d,"currency":"USD","source":"storefront","schema":3}`

// newEvents returns a function that makes the same series of distinct JSON events in every run.
func newEvents() func() []byte {
	rng := rand.New(rand.NewPCG(1, 1))
	pick := func(values ...string) string { return values[rng.IntN(len(values))] }
	var ms int
	return func() []byte {
		ms += rng.IntN(10)
		event := fmt.Appendf(make([]byte, 0, eventBytes), eventFormat,
			rng.Uint64(), pick("page_view", "add_to_cart", "checkout", "search"), ms/60_000%60, ms/1000%60, ms%1000,
			rng.IntN(100_000), pick("US", "DE", "BR", "IN", "JP"), pick("free", "plus", "business"), rng.IntN(500),
			pick("android", "ios", "windows"), 100*rng.IntN(100)+99)
		return append(event, bytes.Repeat([]byte(" "), eventBytes-len(event))...)
	}
}
