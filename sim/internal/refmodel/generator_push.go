package refmodel

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// push draws push settings, or none. If valid is set, a creation in the run's mode accepts them.
func (g *Generator) push(valid bool) model.Push {
	if g.mode != model.ModeShared && (valid || !g.rarely("push in ordered mode")) || !g.option("push") {
		return model.Push{}
	}
	p := model.Push{URL: random.Pick[model.PushURL](g.rand, "https://a.example/hook?token=1", "http://b.example:8080"),
		Format:      optional(g, "push format", model.PushJSON, model.PushRaw, model.PushPubSubMetadata),
		Secret:      optional(g, "push secret", "whsec_c2ltdWxhdGVkIHNpZ25pbmcgc2VjcmV0", model.NoSecret),
		Concurrency: optional[uint32](g, "push concurrency", 1, 256)}
	if valid {
		return p
	}
	switch g.rand.IntN(6) {
	case 0:
		return model.Push{URL: model.NoPush}
	case 1, 2:
		p.URL = ""
	}
	return p
}
