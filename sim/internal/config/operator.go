package config

import (
	"fmt"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// OperatorOptions are what the people who run the cluster do to it meanwhile: a
// mean time between two acts of each kind, 0 for never, and a mean time until
// one is undone.
type OperatorOptions struct {
	Move            time.Duration // a replica of a partition goes to another node
	Transfer        time.Duration // leadership goes to another replica
	Drain, DrainFor time.Duration // a node's replicas go elsewhere
	Join, JoinFor   time.Duration // a node is added; later one is removed
	Topic, TopicFor time.Duration // a topic is created, used and deleted
	Partitions      time.Duration // a topic gets one more partition
	Retention       time.Duration // a topic's retention is changed
	Rebuild         time.Duration // every replica of a node is replaced by a fresh one there
	Access          time.Duration // a principal gets a token and a rule, uses them and loses one
	Names           time.Duration // clients compete for a topic name and an alias; the topic is then detached
	Upgrade         UpgradeOptions
	Placement       PlacementOptions

	Readdress uint64        // a node gets a new address at every nth start; 0: never
	Discover  time.Duration // added nodes use --join, and hear of a member this often; 0: they use --peers
	FreeSpace time.Duration // nodes that alert on a low disk get more space or a shorter retention
	Replace   time.Duration // a node is lost for good, and another one is added for it

	WrongStore random.Rate // probability that --object-store is missing or wrong at a start, on at most one node
}

// drawOperator draws what the operator does. Each kind is off in most seeds.
func drawOperator(s *random.Stream, o *Options) {
	second := time.Second
	p := &o.Operator
	seldom := func(lo, hi time.Duration) time.Duration {
		if d := s.Between(lo, hi); s.IntN(4) == 0 {
			return d
		}
		return 0
	}
	p.Move = seldom(3*second, 10*second)
	p.Transfer = seldom(2*second, 10*second)
	p.Drain, p.DrainFor = seldom(6*second, 15*second), s.Between(2*second, 8*second)
	p.Join, p.JoinFor = seldom(4*second, 15*second), s.Between(3*second, 12*second)
	p.Topic, p.TopicFor = seldom(4*second, 15*second), s.Between(second, 8*second)
	p.Partitions = seldom(10*second, 25*second)
	p.Retention = seldom(5*second, 20*second)
	p.Rebuild = seldom(8*second, 20*second)
	p.Access = seldom(second/2, 2*second)
}

func drawAddresses(s *random.Stream, o *Options) {
	o.Operator.Readdress = random.Pick[uint64](s, 0, 0, 0, 0, 1, 2)
	o.Operator.Discover = random.Pick(s, 0, 200*time.Millisecond)
}

func drawFlagMistakes(s *random.Stream, o *Options) {
	o.Operator.WrongStore = random.Pick[random.Rate](s, 0, 0, 5000)
}

// UpgradeOptions describe mixed releases and upgrades. A release is modeled by the highest
// cluster version that it supports. With the zero value all nodes run the latest release.
type UpgradeOptions struct {
	From      compat.Version // the release that nodes start with, including those added later
	Install   time.Duration  // mean time between upgrades or rollbacks of one node; 0: never
	Finalize  time.Duration  // mean time between `cluster upgrade` commands; 0: the cluster stays mixed
	Interrupt random.Rate    // probability of a fault right after a finalization step
}

// CheckRelease returns an error unless the simulator can run the release that supports cluster versions up to v.
func CheckRelease(v uint64) error {
	if v > math.MaxUint32 || !compat.Version(v).Runs() {
		return fmt.Errorf("%d is out of range; this release runs cluster versions %d and %d",
			v, compat.Floor, compat.Latest())
	}
	return nil
}

// drawUpgrade starts a sixth of the seeds on the previous release.
func drawUpgrade(s *random.Stream, o *Options) {
	u := UpgradeOptions{Install: s.Between(time.Second, 5*time.Second),
		Finalize:  random.Pick(s, 0, time.Second, time.Second, 4*time.Second),
		Interrupt: random.Pick[random.Rate](s, 0, 4000, 8000)}
	if s.IntN(6) != 0 {
		return
	}
	u.From = compat.Floor
	o.Operator.Upgrade = u
}
