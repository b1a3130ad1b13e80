package subscription

import (
	"fmt"
	"testing"

	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/core/model"
)

func (b *bench) usage() (usage capacity.Usage, expiring expiry.Notices) {
	NoteUsage(b.machine(), b.Host, 0, &usage, &expiring)
	return usage, expiring
}

func TestUsageNamesTheFullestSubscription(t *testing.T) {
	b := newBench(t, 1)
	for i := range 6 {
		b.grant(model.MemberID(fmt.Sprint("m", i)), 0)
	}
	for i := range maxKept {
		b.keep(fmt.Sprint("s", i))
	}
	usage, _ := b.usage()
	members, snapshots := usage[capacity.SubscriptionMembers], usage[capacity.SubscriptionSnapshots]
	if members != (capacity.Use{Ratio: 0.75, Resource: ref}) || snapshots != (capacity.Use{Ratio: 1, Resource: ref}) {
		t.Errorf("members %+v, snapshots %+v", members, snapshots)
	}
}

func TestAnUnusedSubscriptionGivesNotice(t *testing.T) {
	const day = 24 * hour
	b := newBench(t, 1)
	b.redefine(8 * day)
	b.pass(6*day - hour)
	if _, expiring := b.usage(); len(expiring) != 0 {
		t.Errorf("too early: %v", expiring)
	}
	b.pass(day + hour)
	if _, expiring := b.usage(); len(expiring) != 1 || expiring[0] != (expiry.Notice{Name: ref, Left: day}) {
		t.Errorf("a day before: %v", expiring)
	}
	b.grant("m", 0)
	if _, expiring := b.usage(); len(expiring) != 0 {
		t.Errorf("with a member: %v", expiring)
	}
}
