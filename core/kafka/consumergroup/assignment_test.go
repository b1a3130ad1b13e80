package consumergroup

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

func topicWith(id, partitions int) *model.Topic {
	return &model.Topic{ID: model.TopicID(id), Name: fmt.Sprint("t", id), Partitions: make([]model.GroupID, partitions)}
}

func drawTopics(t *rapid.T) (topics []*model.Topic) {
	for i, partitions := range rapid.SliceOfN(rapid.IntRange(1, 20), 1, 4).Draw(t, "partitions") {
		topics = append(topics, topicWith(i+1, partitions))
	}
	return topics
}

// reassign gives the members their next targets, checks that those are complete, and counts the partitions that move.
func reassign(t *rapid.T, assign assignor, members []subscriber) (moved int) {
	owners := map[call.PartitionID]int{}
	for i, target := range assign(members) {
		for _, p := range target {
			owners[p]++
			if members[i].topic(p.Topic) == nil || !slices.IsSortedFunc(target, call.PartitionID.Compare) {
				t.Fatalf("member %d has the target %v", i, target)
			}
		}
		moved += len(slices.DeleteFunc(members[i].Target, func(p call.PartitionID) bool { return contains(target, p) }))
		members[i].Target = target
	}
	for _, topic := range topicsOf(members) {
		for number := range topic.Partitions {
			if p := (call.PartitionID{Topic: topic.ID, Partition: model.Partition(number)}); owners[p] != 1 {
				t.Fatalf("%v has %d owners", p, owners[p])
			}
		}
	}
	return moved
}

func TestUniformMovesOnlyWhatANewMemberNeeds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		topics, total := drawTopics(t), 0
		for _, topic := range topics {
			total += len(topic.Partitions)
		}
		members := []subscriber{{Topics: topics}}
		reassign(t, assignUniform, members)
		for range 8 {
			want := 0 // a departure moves no partition of the others
			if len(members) > 1 && rapid.Bool().Draw(t, "leaves") {
				at := rapid.IntRange(0, len(members)-1).Draw(t, "member")
				members = slices.Delete(members, at, at+1)
			} else {
				members = append(members, subscriber{Topics: topics})
				want = total / len(members)
			}
			if moved := reassign(t, assignUniform, members); moved != want {
				t.Fatalf("%d partitions have moved, want %d", moved, want)
			}
		}
	})
}

func TestAssignorsWithDifferentSubscriptions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		topics := drawTopics(t)
		members := make([]subscriber, rapid.IntRange(1, 6).Draw(t, "members"))
		for range 3 {
			for i := range members {
				skips := func(*model.Topic) bool { return rapid.Bool().Draw(t, "skips") }
				members[i].Topics = slices.DeleteFunc(slices.Clone(topics), skips)
			}
			reassign(t, assignRanges, members)
			reassign(t, assignUniform, members)
			for _, owner := range members {
				for _, other := range members {
					couldTake := func(p call.PartitionID) bool { return other.topic(p.Topic) != nil }
					if len(owner.Target) > len(other.Target)+1 && slices.ContainsFunc(owner.Target, couldTake) {
						t.Fatalf("%v should give a partition to %v", owner.Target, other.Target)
					}
				}
			}
		}
	})
}

func TestRangesAreAlikeAndStaticMembersComeFirst(t *testing.T) {
	topics := []*model.Topic{topicWith(1, 4), topicWith(2, 4)}
	got := assignRanges([]subscriber{{ID: "b", Topics: topics}, {ID: "a", Topics: topics},
		{ID: "z", Instance: "i", Topics: topics}})
	if want := "[[{1 3} {2 3}] [{1 2} {2 2}] [{1 0} {1 1} {2 0} {2 1}]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAPatternMatchesWholeNamesInSteps(t *testing.T) {
	catalog := grouptest.NewCatalog()
	for id := 1; id <= 30; id++ {
		catalog.PutTopic(topicWith(id, 1))
	}
	var r patternResolver
	resolve := func() (names []string, steps int) {
		for steps = 1; ; steps++ {
			topics, complete := r.Resolve(catalog, []topicSubscription{{Pattern: "t1|t1[05]|3", Topics: []string{"t1", "t2"}}},
				new(100))
			for i := 0; complete && i < len(topics[0]); i++ {
				names = append(names, topics[0][i].Name)
			}
			if complete {
				return names, steps
			}
		}
	}
	if names, steps := resolve(); fmt.Sprint(names) != "[t1 t2 t10 t15]" || steps < 5 {
		t.Errorf("got %v in %d steps", names, steps)
	}
	catalog.DeleteTopic("t10")
	if names, steps := resolve(); fmt.Sprint(names) != "[t1 t2 t15]" || steps != 1 {
		t.Errorf("after a deletion, got %v in %d steps", names, steps)
	}
}

func TestCostlyPatternsAreRefused(t *testing.T) {
	for pattern, isValid := range map[string]bool{"": true, `orders\..*`: true, "(": false, "a(?=b)": false,
		`\pL+`: true, strings.Repeat(`\PL`, maxUnicodeClasses+1): false, `(?i)[B-\x{1E942}]`: false, "[a-é]": false,
		"(.*a){1000}(.*b){1000}": false, strings.Repeat("a", maxPatternSize+1): false} {
		if err := checkPattern(pattern); (err == nil) != isValid {
			t.Errorf("%.30q: got %v", pattern, err)
		}
	}
}
