package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// exactlyOnceChange returns the setting if the state does not have it yet, and otherwise the zero value.
func (d *sharedDelivery) exactlyOnceChange(h group.Host) state.ExactlyOnceSetting {
	def, ok := h.Catalog().SubscriptionByID(d.st.ID())
	if !ok || (def.Settings.ExactlyOnce == model.On) == d.st.ExactlyOnce().On {
		return state.ExactlyOnceSetting{}
	}
	return state.ExactlyOnceSetting{On: !d.st.ExactlyOnce().On, Changed: def.Changed}
}

// checkConsumer repeats the gateway's check, whose catalog may lag.
func (d *sharedDelivery) checkConsumer(h group.Host, isSupported bool) *model.Error {
	d.m.terms(h, d.st.ID()) // it refreshes the settings
	return call.CheckExactlyOnce(d.st.Ref(), &d.ls.settings, isSupported)
}
