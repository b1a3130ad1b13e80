package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// visitor uses a subscription of its own now and then, one that expires when it is
// not used. It comes back soon, or after about as long as it may stay away: then at
// times it finds nothing and makes another one.
type visitor struct {
	*Client
	topic string
	made  int
	there bool // its subscription was made, and not found to be gone
}

func (v *visitor) name() string { return fmt.Sprintf("visit%d", v.made) }

func (v *visitor) ref() string { return v.topic + "/" + v.name() }

func (r *Runner) startVisitor(topic string, number int) {
	v := &visitor{Client: r.NewClient(fmt.Sprintf("visitor%d.%s", number, topic)), topic: topic}
	v.made = number * 1000 // each has names of its own
	r.visitors = append(r.visitors, v)
	v.come()
}

// come makes the subscription if there is none, and reads some of it.
func (v *visitor) come() {
	switch {
	case v.run.healed:
	case v.there:
		v.read(1 + v.rand.IntN(4))
	default:
		v.made++
		q := &call.CreateSubscriptionCall{Topic: v.topic, Name: v.name(), Settings: model.SubscriptionSettings{
			SessionTimeout: v.run.World.Opts.Load.Session, AckDeadline: v.run.World.Opts.Load.Session,
			ExpireWhenUnusedIn: v.run.World.Opts.Load.Unused}}
		v.Ask(q, 3*time.Second, func(_ call.ClientResult, err *model.Error) {
			v.there = err == nil // else what may be there is left to itself
			v.later(v.rand.About(500*time.Millisecond), v.come)
		})
	}
}

// read pulls and acks some times, then goes: with a word, without one, or after a
// look from outside, which is no use.
func (v *visitor) read(times int) {
	if v.run.healed {
		return
	}
	if times == 0 {
		v.leave()
		return
	}
	next := func() { v.later(v.rand.About(200*time.Millisecond), func() { v.read(times - 1) }) }
	v.Ask(&call.Pull{Subscription: v.ref(), Member: "v", MaxMessages: 5}, 2*time.Second,
		func(result call.ClientResult, err *model.Error) {
			if err != nil && err.Code == model.NotFound {
				v.run.probe("visitor finds its subscription expired")
				v.there = false
				v.come()
				return
			}
			if err != nil || v.rand.IntN(3) == 0 {
				next()
				return
			}
			res := result.(*call.PullResult)
			q := &call.Ack{Subscription: v.ref(), Member: "v", Generation: res.Generation}
			for _, g := range res.Ranges { // those of a partition follow each other
				if n := len(q.UpTo); n > 0 && q.UpTo[n-1].Partition == g.Partition {
					q.UpTo = q.UpTo[:n-1]
				}
				q.UpTo = append(q.UpTo, call.PartitionOffset{Partition: g.Partition, Offset: g.To})
			}
			if len(q.UpTo) > 0 {
				v.Ask(q, 2*time.Second, func(call.ClientResult, *model.Error) {})
			}
			next()
		})
}

func (v *visitor) leave() {
	silent := func(call.ClientResult, *model.Error) {}
	switch v.rand.IntN(3) {
	case 0:
		v.Ask(&call.LeaveSubscription{Subscription: v.ref(), Member: "v"}, 2*time.Second, silent)
	case 1:
		v.later(v.run.World.Opts.Load.Unused/2, func() {
			v.Ask(&call.GetSubscription{Subscription: v.ref()}, 2*time.Second, silent)
		})
	}
	away := v.run.World.Opts.Load.Unused
	if v.rand.IntN(2) == 0 { // soon enough for the checker to be sure that it must be there
		v.later(v.rand.Between(0, away/4), v.come)
		return
	}
	v.later(v.rand.Between(away*3/4, away*3/2), v.come)
}

// unused says which subscription that nobody uses any more is still there.
func (r *Runner) unused() string {
	cat, why := r.World.Catalog()
	if why != "" {
		return why
	}
	for _, v := range r.visitors {
		for ; v.made%1000 > 0; v.made-- { // the earlier ones, too
			s, there := cat.Subscription(v.ref())
			if there && r.World.MayPauseDeletion(s.Coordinator) {
				break
			}
			if there {
				return "unused: subscription " + v.ref() + " does not expire"
			}
		}
	}
	return ""
}
