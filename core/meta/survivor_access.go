package meta

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Backups hold no tokens, rules, push URLs or secrets. A recovery that continues from a backup takes them from the
// survivor, whose copy can be older and can allow what was revoked since. From cluster version 6 on, a backup says when
// they last changed.

// accessReview is what a recovery knows about the survivor's tokens, rules and push settings.
type accessReview struct {
	currentAt   model.Wall // later changes are lost
	stoppedPush []string   // subscriptions whose URL or secret may have changed
}

// carryOverAccess copies to a newer backup's state what it lacks, as far as the survivor's copy is current.
// unconfirmed is as in Recovery.
func carryOverAccess(own, saved *state, unconfirmed uint64) accessReview {
	// A deposed leader can have another change at the same index.
	isSameChange := func(ownVersion, savedVersion uint64) bool {
		return ownVersion == savedVersion && (unconfirmed == 0 || ownVersion < unconfirmed)
	}
	review := accessReview{currentAt: own.clock}
	policy := own.policy
	if saved.recordsAccessChanges() {
		isCurrent := isSameChange(own.policy.Version, saved.policy.Version)
		if isCurrent {
			review.currentAt = saved.clock
		}
		policy.Suspended = own.grantsAccess() && (!isCurrent || saved.policy.Suspended)
	}
	saved.policy = policy

	for _, d := range saved.subscriptions {
		if d.Settings.Push == (model.Push{}) {
			continue
		}
		known, isKnown := own.SubscriptionByID(d.ID)
		isCurrent := isKnown && d.Settings.Push == known.Settings.Push.ForBackup()
		if isCurrent && own.recordsAccessChanges() {
			isCurrent = isSameChange(known.PushChanged, d.PushChanged)
		} else if isCurrent {
			isCurrent = isSameChange(known.Changed, d.Changed) // any change can be one of the URL
		}
		if isCurrent {
			d.Settings.Push = known.Settings.Push
		} else if d.Settings.Push.URL != "" {
			review.stoppedPush = append(review.stoppedPush, d.Ref())
		}
	}
	return review
}

func (s *state) grantsAccess() bool { return len(s.policy.Tokens)+len(s.policy.Rules) > 0 }

// losses returns the operator's warnings about a recovered state.
func (a accessReview) losses(s *state) (losses []call.Loss) {
	if s.grantsAccess() || s.totals.pushSubscriptions > 0 {
		losses = append(losses, call.Loss{Name: call.AccessLoss, LastTime: a.currentAt})
	}
	for _, ref := range a.stoppedPush {
		losses = append(losses, call.Loss{Name: call.PushLossPrefix + ref})
	}
	return losses
}
