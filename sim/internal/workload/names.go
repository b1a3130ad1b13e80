package workload

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Checks of exclusive creation and detached topics.
const (
	oneCreator       = "an exclusive name has one creator"
	outlivesItsTopic = "a subscription outlives its detached topic"
)

const contenders = 3

// nameRace lets clients compete for a topic name and then for an alias. It then detaches the
// topic and deletes the subscription. Its calls are not part of the history.
type nameRace struct {
	w    *world.World
	s    *random.Stream
	name string // of the topic, and the alias
	done bool
}

func (o *operator) raceForNames(s *random.Stream) func() {
	if o.race != nil && !o.race.done {
		return nil
	}
	r := &nameRace{w: o.r.World, s: s, name: fmt.Sprintf("contested-%d", o.r.World.Loop.Now)}
	o.race, o.owed = r, append(o.owed, &r.done)
	topic := func(_ string, options call.Options) call.Client {
		create := &call.CreateTopic{Name: r.name, Settings: model.TopicSettings{Replicas: r.w.Opts.Topics[0].Replicas}}
		return &call.Admin{Request: &call.WithOptions{Request: create, Options: options}}
	}
	subscription := func(creator string, options call.Options) call.Client {
		options.Alias, options.Retention = r.name, 2*model.DefaultRetention
		return &call.CreateSubscriptionCall{Topic: r.name, Name: creator, Options: &options}
	}
	r.compete(topic, &call.Lookup{Topic: r.name, Fresh: true}, func() {
		r.compete(subscription, &call.Lookup{Alias: r.name, Fresh: true}, r.detach)
	})
	return nil
}

// send repeats a call on random nodes until its outcome is definite.
func (r *nameRace) send(c call.Client, done func(call.ClientResult, *model.Error)) {
	n := random.Pick(r.s, r.w.Nodes...)
	r.w.Call(n, "operator", c, 3*time.Second, func(result call.ClientResult, err *model.Error) {
		if err != nil && (err.Retryable() || err.Code == model.DeadlineExceeded) {
			r.w.Loop.After(200*time.Millisecond, func() { r.send(c, done) })
			return
		}
		done(result, err)
	})
}

// compete sends concurrent creations, and checks that only the one whose label is stored succeeded.
func (r *nameRace) compete(create func(creator string, o call.Options) call.Client, lookup *call.Lookup, then func()) {
	var winners []string
	check := func(result call.ClientResult, err *model.Error) {
		stored := ""
		if found, _ := result.(*call.LookupResult); err != nil {
			r.done = true // refused
		} else if stored = found.Topic.Labels.Get("creator"); lookup.Alias != "" {
			stored = found.Subscription.Labels.Get("creator")
		}
		if len(winners) > 0 && !slices.Equal(winners, []string{stored}) {
			r.w.Violate(oneCreator, "%+v: creations %v succeeded, and the label names %q", *lookup, winners, stored)
		} else if !r.done {
			then()
		}
	}
	pending := contenders
	for i := range contenders {
		creator := strconv.Itoa(i % 2) // two of the requests are identical
		options := call.Options{Exclusive: true, Labels: model.Labels{{Key: "creator", Value: creator}}}
		r.send(create(creator, options), func(_ call.ClientResult, err *model.Error) {
			if err == nil {
				winners = append(winners, creator)
			}
			if pending--; pending == 0 {
				r.send(lookup, check)
			}
		})
	}
}

func (r *nameRace) detach() {
	r.send(&call.Admin{Request: &call.DetachTopic{Name: r.name}}, func(call.ClientResult, *model.Error) {
		r.send(&call.Lookup{Alias: r.name, Fresh: true}, func(result call.ClientResult, err *model.Error) {
			found, _ := result.(*call.LookupResult)
			if err != nil || !found.Topic.Detached || found.Topic.Retention() != found.Subscription.Retention {
				r.w.Violate(outlivesItsTopic, "%s: got %+v, %v", r.name, found, err)
				return
			}
			r.w.Probe("operator detaches a topic")
			r.send(&call.Admin{Request: &call.DeleteSubscription{Subscription: found.Subscription.Ref()}},
				func(call.ClientResult, *model.Error) { r.done = true })
		})
	})
}
