package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
)

// Plan is the changes that make a cluster match the files.
type Plan struct {
	Changes []*Change // in the order of execution
	Notes   []string  // warnings, also for a plan without changes
	// Unmatched says what may still differ from the files afterwards, such as resources that are not pruned.
	Unmatched []string
	// Undeclared lists the rules that the principals of the files keep, although no file declares them.
	Undeclared []auth.Rule
	// UndeclaredQuotas lists the principals of the files that keep a quota, although no file declares it.
	UndeclaredQuotas []string
	// RulesOfOthers counts the remaining rules of unnamed principals, if the files have the section rules.
	RulesOfOthers int
	// QuotasOfOthers counts their remaining quotas, if the files have the section quotas.
	QuotasOfOthers int

	// records update the origins that the cluster stores. They change no access, so they are not among the Changes.
	records []*Change
	denied  problems
	files   *Files
	options Options
}

// Change creates, updates or deletes one resource.
type Change struct {
	Action      string       `json:"action"`
	Kind        string       `json:"kind"`
	Name        string       `json:"name"`
	Differences []Difference `json:"differences,omitempty"`
	// Losses describes what the change deletes or reorders, or the push that it stops or resumes. A user must confirm it.
	Losses []string `json:"losses,omitempty"`
	// Effects describes the other ways in which it widens access or can lose messages.
	Effects []string `json:"effects,omitempty"`

	ids   []uint64 // of the existing topics and subscriptions that it changes or refers to
	at    source
	stage stage
	// definition is the resource after the change, as a request. It is nil for a deletion or a takeover.
	definition call.Request
	run        runFunc
}

const (
	create = "create"
	update = "update"
	remove = "delete"
)

// stage orders the changes. Those of one stage are independent of each other.
type stage struct {
	phase phase
	step  int // see deadLetterGraph
}

type phase int

// Access is added first and removed last, so that a replaced rule leaves no gap. Quotas come late, because
// they can limit the caller itself. A push is taken over last, or it could get a rule that is about to be revoked.
const (
	grantRules phase = iota
	defineTopics
	changeSubscriptions
	compactDeadLetters
	deleteTopics
	changeQuotas
	revokeRules
	takeOverPush
)

func compareStages(a, b stage) int {
	return cmp.Or(cmp.Compare(a.phase, b.phase), cmp.Compare(a.step, b.step))
}

func (c *Change) subject() string { return c.Action + " " + c.Kind + " " + c.Name }

// String describes the change on one line, and each difference, effect and loss on another.
func (c *Change) String() string {
	lines := []string{c.subject()}
	for _, d := range c.Differences {
		if d.From == "" {
			lines = append(lines, fmt.Sprintf("  %s: %s", d.Field, d.To))
		} else {
			lines = append(lines, fmt.Sprintf("  %s: %s -> %s", d.Field, d.From, d.To))
		}
	}
	for _, effect := range c.Effects {
		lines = append(lines, "  * "+effect)
	}
	for _, loss := range c.Losses {
		lines = append(lines, "  ! "+loss)
	}
	return strings.Join(lines, "\n")
}

// Lossy counts the changes that need a confirmation.
func (p *Plan) Lossy() (n int) {
	for _, c := range p.Changes {
		if len(c.Losses) > 0 {
			n++
		}
	}
	return n
}

// Denied lists the permissions that the caller lacks for the changes. Comparing needs fewer than executing.
func (p *Plan) Denied() []string { return p.denied.lines() }

// Check returns an error if the caller may not make all changes.
func (p *Plan) Check() error { return p.denied.err() }

type planner struct {
	Plan
	have  *state
	found problems
	// ruleChanges has the change for each rule that is granted or revoked.
	ruleChanges map[auth.Rule]*Change

	// See verdict.go.
	verdicts       map[string]verdict // by the name of the grant
	hasOtherGrants map[string]bool    // the origins that keep a grant which the files lack
	isNameKnown    bool               // a grant has Options.Name as its origin
}

// NewPlan compares the files with the cluster, and only reads. Its error lists the reasons why the cluster cannot be
// made to match.
func NewPlan(ctx context.Context, cl *client.Client, files *Files, options Options) (*Plan, error) {
	have, err := readState(ctx, cl)
	if err != nil {
		return nil, err
	}
	p := &planner{Plan: Plan{files: files, options: options}, have: have, ruleChanges: map[auth.Rule]*Change{}}
	p.checkPruning()
	p.judgeGrants()
	p.planTopics()
	p.planPolicy()
	p.planSubscriptions()
	p.planPushOrigins()
	p.planPushPrincipals(ctx, cl)
	slices.SortFunc(p.Changes, func(a, b *Change) int {
		return cmp.Or(compareStages(a.stage, b.stage), cmp.Compare(a.Name, b.Name))
	})
	slices.SortStableFunc(p.records, func(a, b *Change) int { return compareStages(a.stage, b.stage) })
	p.checkLimits()
	if err := p.checkCluster(ctx, cl); err != nil {
		return nil, err
	}
	if have.groupsOmitted && len(p.found)+len(p.denied) > 0 {
		p.denied.addf(source{}, groupsOmittedText)
	}
	if len(p.found) > 0 {
		return nil, append(p.found, p.denied...).err()
	}
	return &p.Plan, nil
}

// Recheck plans again, and returns an error unless the changes are the same, to the same resources. A plan is only as
// current as its reading of the cluster, so one that has waited for a person needs this.
func (p *Plan) Recheck(ctx context.Context, cl *client.Client) error {
	fresh, err := NewPlan(ctx, cl, p.files, p.options)
	if err != nil {
		return err
	}
	isSame := func(a, b *Change) bool { return slices.Equal(a.ids, b.ids) && a.String() == b.String() }
	if !slices.EqualFunc(p.Changes, fresh.Changes, isSame) {
		return errors.New("nothing was changed: the cluster has changed since the plan was printed; repeat the command")
	}
	return fresh.Check()
}

func (p *planner) addRuleChange(r auth.Rule, c *Change) {
	c.Kind, c.Name = grants.noun, r.String()
	p.ruleChanges[r] = c
	p.add(c)
}

func (p *planner) add(c *Change) {
	switch c.Kind {
	case topics.noun:
		c.ids = []uint64{p.have.ids[c.Name]}
	case subscriptions.noun:
		topic, _, _ := strings.Cut(c.Name, "/")
		deadLetterTopic := p.files.subscriptions[c.Name].spec.DeadLetterTopic
		c.ids = []uint64{p.have.ids[c.Name], p.have.ids[topic], p.have.ids[deadLetterTopic]}
	}
	p.Changes = append(p.Changes, c)
}

// need records a denial unless the caller has a permission.
func (p *planner) need(c *Change, permission auth.Permission, resource string) {
	if !p.have.may(permission, resource) {
		p.denied.addf(c.at, "%s: principal %q lacks the %s permission on %q", c.subject(), p.have.principal, permission,
			resource)
	}
}

// refuseImmutable records each setting that differs although no update can change it.
func refuseImmutable[R any](p *planner, k *kind[R], name string, have *R, want declared[R]) {
	for _, d := range k.differences(have, &want.spec, immutable) {
		p.found.addf(want.at.of(d.Field), "%s of %s %s is %s and cannot change to %s; keep the value, or use another name",
			d.Field, k.noun, name, d.From, d.To)
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
