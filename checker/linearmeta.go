package checker

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"

	"github.com/tapedeck/tapedeck/core/model"
)

// nameState is where a topic or a subscription is in its life: each has one.
type nameState uint8

const (
	nameAbsent nameState = 0
	nameThere  nameState = 1
	nameGone   nameState = 2
)

type nameKind uint8

const (
	nameCreate  nameKind = 0 // answered yes: it is there
	nameTry     nameKind = 1 // a creation of unknown outcome
	nameDelete  nameKind = 2
	nameDrop    nameKind = 3 // a deletion of unknown outcome
	nameSeen    nameKind = 4 // told freshly
	nameMissing nameKind = 5 // refused as not found
	nameExpired nameKind = 6 // the same of what may have been deleted by itself
)

var nameTexts = [...]string{
	"create", "create: ?", "delete", "delete: ?", "exists", "does not exist", "was deleted or never existed",
}

// nameOp is one operation on a name.
type nameOp struct{ kind nameKind }

func (op nameOp) place() uint64 { return 0 }

// stepName is the model: a name is made, told of, and deleted for good. What may have
// happened takes effect where it can.
func stepName(s nameState, op nameOp) (bool, nameState) {
	switch op.kind {
	case nameCreate:
		return s != nameGone, nameThere
	case nameTry:
		return true, max(s, nameThere)
	case nameDelete:
		return s == nameThere, nameGone
	case nameDrop:
		if s == nameThere {
			s = nameGone
		}
		return true, s
	case nameSeen:
		return s == nameThere, s
	case nameExpired:
		if s == nameThere {
			s = nameGone
		}
		return true, s
	}
	return s != nameThere, s
}

var nameModel = porcupine.Model{
	Init: func() any { return nameAbsent },
	Step: func(s, in, _ any) (bool, any) {
		ok, next := stepName(s.(nameState), in.(nameOp))
		return ok, next
	},
	Equal:             func(a, b any) bool { return a.(nameState) == b.(nameState) },
	Hash:              func(s any) uint64 { return uint64(s.(nameState)) },
	DescribeOperation: func(in, _ any) string { return nameTexts[in.(nameOp).kind] },
	DescribeState:     func(s any) string { return [...]string{"absent", "there", "gone"}[s.(nameState)] },
}

// openState is a producer's name: the id that it has for good, and its latest epoch.
type openState struct {
	id    model.ProducerID
	epoch model.Epoch
}

// openOp is an answered OpenProducer.
type openOp openState

func (op openOp) place() uint64 { return uint64(op.epoch) }

// openModel is a producer's name that begins in a given state: it has one id, and
// each opening gets an epoch above all before it. Openings of unknown outcome leave
// gaps.
func openModel(begin openState) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return begin },
		Step: func(state, input, _ any) (bool, any) {
			s, op := state.(openState), openState(input.(openOp))
			return (s.id == 0 || s.id == op.id) && op.epoch > s.epoch, op
		},
		Equal: func(a, b any) bool { return a.(openState) == b.(openState) },
		Hash:  func(s any) uint64 { return mix(uint64(s.(openState).id), uint64(s.(openState).epoch)) },
		DescribeOperation: func(in, _ any) string {
			return fmt.Sprintf("open: id %d epoch %d", in.(openOp).id, in.(openOp).epoch)
		},
		DescribeState: func(s any) string { return fmt.Sprintf("id %d epoch %d", s.(openState).id, s.(openState).epoch) },
	}
}

// named is a topic, a subscription or a producer's name, with what was done to it.
type named struct {
	name    string
	created bool // somebody did, or tried
	deleted bool
	expires bool // it may go by itself
	ops     []porcupine.Operation
}

// names collects operations by name, in order of first mention.
type names struct {
	byName map[string]*named
	list   []*named
}

func (n *names) of(name string) *named {
	o := n.byName[name]
	if o == nil {
		o = &named{name: name}
		n.byName[name] = o
		n.list = append(n.list, o)
	}
	return o
}

// linearNames checks the metadata that a history shows: which topics and
// subscriptions there are, and producers' ids and epochs.
func (j *judge) linearNames(search *search) (out []Linear) {
	all, opened := names{byName: map[string]*named{}}, names{byName: map[string]*named{}}
	for i := range j.h.Ops {
		op := &j.h.Ops[i]
		if o := op.OpenProducer; o != nil && op.done() {
			name := "producer " + o.Name
			if _, _, anonymous := o.Producer.Issuer(); anonymous { // each opening gets another ID
				name = fmt.Sprint("anonymous producer ", o.Producer)
			}
			n := opened.of(name)
			n.ops = append(n.ops, timed(op, openOp{o.Producer, o.Epoch}))
			continue
		}
		j.readName(&all, op)
	}
	for _, n := range all.list {
		topic, _, _ := strings.Cut(strings.TrimPrefix(n.name, "subscription "), "/")
		if of := all.byName["topic "+topic]; !n.created || n.name != "topic "+topic && of != nil && of.deleted {
			continue // its topic takes it along
		}
		for i := range n.ops {
			if n.expires && n.ops[i].Input == (nameOp{nameMissing}) {
				n.ops[i].Input = nameOp{nameExpired}
			}
		}
		out = append(out, search.narrow(func() Linear {
			o := Linear{Name: n.name}
			search.checkName(&o, n.ops)
			return o
		}))
	}
	owners := map[model.ProducerID]string{}
	for _, n := range opened.list {
		out = append(out, search.narrow(func() Linear {
			o := Linear{Name: n.name}
			search.checkOpenings(&o, n.ops)
			return o
		}))
		o := &out[len(out)-1]
		for _, op := range n.ops {
			id := op.Input.(openOp).id
			if owner, there := owners[id]; there && owner != n.name {
				o.fail(openModel(openState{}), n.ops, fmt.Sprintf("id %d was also issued to %s", id, owner))
			}
			owners[id] = n.name
		}
	}
	return out
}

func timed(op *Op, in any) porcupine.Operation {
	return porcupine.Operation{ClientId: int(op.Client), Input: in, Call: int64(op.Call), Return: int64(op.by())}
}

// readName takes in what an operation says of a name.
func (j *judge) readName(all *names, op *Op) {
	missing := op.Outcome == OutcomeRefused && op.Reason == ReasonNotFound
	note := func(name string, kind nameKind) {
		n := all.of(name)
		n.created = n.created || kind <= nameTry
		n.deleted = n.deleted || kind == nameDelete || kind == nameDrop
		n.ops = append(n.ops, timed(op, nameOp{kind}))
		if op.Outcome == OutcomeRefused {
			n.ops[len(n.ops)-1].Return = int64(op.Return)
		}
	}
	switch {
	case op.Create != nil && op.maybe():
		kind := nameCreate
		if !op.done() {
			kind = nameTry
		}
		name := nameOf(op.Create.Topic, op.Create.Subscription)
		note(name, kind)
		all.of(name).expires = all.of(name).expires || op.Create.Expires
	case op.Delete != nil && (op.maybe() || missing):
		kind := nameDelete
		if missing {
			kind = nameMissing
		} else if !op.done() {
			kind = nameDrop
		}
		note(nameOf(op.Delete.Topic, op.Delete.Subscription), kind)
	case op.DescribeTopic != nil && missing:
		note(nameOf(op.DescribeTopic.Topic, ""), nameMissing)
	case op.DescribeTopic != nil && op.done():
		note(nameOf(op.DescribeTopic.Topic, ""), nameSeen)
	case op.Describe != nil && missing && op.Describe.Snapshot == "":
		note(nameOf("", op.Describe.Subscription), nameMissing)
	case op.Describe != nil && op.done() && op.Describe.Snapshot == "":
		note(nameOf("", op.Describe.Subscription), nameSeen)
	}
}

func nameOf(topic, subscription string) string {
	if topic != "" {
		return "topic " + topic
	}
	return "subscription " + subscription
}

// checkName checks a life in windows. What tells that a name is there comes between
// the first creation that may have been and the first deletion: of the many that tell
// it the search takes some at a time, with all creations and deletions.
func (s *search) checkName(o *Linear, ops []porcupine.Operation) {
	var changes, told []porcupine.Operation
	// Of several creations of unknown outcome the first called can do whatever a
	// later one can, and so it is with deletions: the others only make the search
	// long, in two to the power of their number.
	first := map[nameKind]int{}
	for i, op := range ops {
		if k := op.Input.(nameOp).kind; k == nameTry || k == nameDrop {
			if at, there := first[k]; !there || op.Call < ops[at].Call {
				first[k] = i
			}
		}
	}
	for i, op := range ops {
		switch k := op.Input.(nameOp).kind; {
		case k == nameSeen || k == nameMissing:
			told = append(told, op)
		case k != nameTry && k != nameDrop || first[k] == i:
			changes = append(changes, op)
		}
	}
	checkReads(s, o, nameModel, changes, told)
}

// checkOpenings checks a producer's openings in windows by epoch.
func (s *search) checkOpenings(o *Linear, ops []porcupine.Operation) {
	slices.SortStableFunc(ops, func(a, b porcupine.Operation) int {
		return cmp.Compare(a.Input.(openOp).epoch, b.Input.(openOp).epoch)
	})
	// Each comes after the calls of those below it and before the answers of those above.
	cut := slices.Clone(ops)
	call, by := int64(math.MinInt64), int64(math.MaxInt64)
	for i := range cut {
		call = max(call, cut[i].Call)
		cut[i].Call = call
	}
	for i := len(cut) - 1; i >= 0; i-- {
		by = min(by, cut[i].Return)
		cut[i].Return = by
	}
	begin := openState{}
	for len(cut) > 0 {
		n := min(len(cut), s.budget.Window)
		s.check(o, openModel(begin), cut[:n])
		begin = openState(cut[n-1].Input.(openOp))
		cut = cut[n:]
	}
}
