package egress

import (
	"crypto/sha256"
	"fmt"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file lets a client that knows a push subscription's signing secret find out whether the cluster has
// the same one, although no call returns it.

// SecretDigest returns the value of PushSettings.signing_secret_digest, or nil unless the secret is valid. It includes
// the ID, so that it does not show which subscriptions share a secret.
func SecretDigest(id model.SubscriptionID, secret model.PushSecret) []byte {
	if secret.Keys() == nil {
		return nil
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", uint64(id), string(secret)))
	return sum[:]
}
