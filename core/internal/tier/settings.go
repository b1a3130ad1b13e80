package tier

import (
	"errors"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// defaultLocalRetention applies to topics that are created after tiering was enabled.
const defaultLocalRetention = 24 * time.Hour

// ErrNotConfigured is the problem of a node that was started without a store.
var ErrNotConfigured = errors.New("the node has no object store; start every node with --object-store URL")

// LocalRetentionWarning returns why a local retention has no effect, or "" if it has.
func LocalRetentionWarning(c model.Catalog, hasStore bool) string {
	const prefix = "local retention has no effect and messages stay on disk: "
	if !hasStore && !SettingsOf(c).Enabled() { // otherwise other nodes lead and evict
		return prefix + ErrNotConfigured.Error()
	}
	return ""
}

// CodeSettings is the layout of the settings in a snapshot.
func CodeSettings(c *wire.Codec, s *model.Tiering) {
	wire.Uint(c, &s.FirstTopic)
	c.Bool(&s.Marked)
	c.Bool(&s.Restoring)
	wire.Slice(c, &s.Owned, wire.Uint[uint64])
}

// SettingsOf returns the settings of a catalog, which may be nil.
func SettingsOf(c model.Catalog) model.Tiering {
	if c == nil {
		return model.Tiering{}
	}
	return c.Tiering()
}

// LocalRetention returns how long a topic's uploaded messages stay on disk; 0: until retention removes them.
// A hidden topic follows its owner. The default is not stored in the topic, where it would conflict with
// a shorter retention.
func LocalRetention(c model.Catalog, t *model.Topic) time.Duration {
	owner := model.OwnerOf(c, t)
	keep := ownLocalRetention(c, owner)
	// Scheduled messages can be older than the retention. They stay on disk if all of their topic does.
	if t.IsStaging() && keep >= owner.Retention() {
		return 0
	}
	return keep
}

func ownLocalRetention(c model.Catalog, t *model.Topic) time.Duration {
	settings := SettingsOf(c)
	switch {
	case !settings.Enabled():
		return 0
	case t.Settings.LocalRetentionTime != 0:
		return t.Settings.LocalRetentionTime
	case t.ID < settings.FirstTopic:
		return 0
	}
	return min(defaultLocalRetention, t.Retention())
}
