package auth

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// MaxSourceBytes limits the name of a source.
const MaxSourceBytes = 512

// maxDeclarations limits the sources of all rules together. A rule's first source does not need room.
const maxDeclarations = 2 * MaxRules

// RuleSource records where a rule comes from, so that tapedeck apply can revoke what its files have stopped declaring.
//
// A rule has one record for each source that declares it. A rule that only a plain grant has made has one record
// without a name. A rule from before cluster version 8 has none.
type RuleSource struct {
	Rule   Rule
	Source string
}

// CodeRuleSource encodes or decodes a record.
func CodeRuleSource(c *wire.Codec, s *RuleSource) {
	codeRule(c, &s.Rule)
	wire.String(c, &s.Source)
}

func compareSources(a, b RuleSource) int {
	return cmp.Or(compareRules(a.Rule, b.Rule), strings.Compare(a.Source, b.Source))
}

func validateSource(source string) *model.Error {
	if source != "" && (len(source) > MaxSourceBytes || !isExternalName(source)) {
		return model.Invalid("source", "must be text of at most %d bytes, without control characters", MaxSourceBytes)
	}
	return nil
}

// findSources returns the interval [from, to) of a rule's records.
func (p Policy) findSources(r Rule) (from, to int) {
	from = sort.Search(len(p.Sources), func(i int) bool { return compareRules(p.Sources[i].Rule, r) >= 0 })
	to = sort.Search(len(p.Sources), func(i int) bool { return compareRules(p.Sources[i].Rule, r) > 0 })
	return from, to
}

// WithSource returns the policy with the record of a grant that it has applied.
func (p Policy) WithSource(s RuleSource) (Policy, *model.Error) {
	from, to := p.findSources(s.Rule)
	i, isRecorded := slices.BinarySearchFunc(p.Sources, s, compareSources)
	switch {
	case from == to:
		p.Sources = with(p.Sources, i, s)
	case isRecorded || s.Source == "":
	case p.Sources[from].Source == "": // files that adopt a rule can also revoke it
		p.Sources = slices.Clone(p.Sources)
		p.Sources[from] = s
	case len(p.Sources) >= maxDeclarations:
		return p, limitReached(maxDeclarations, "declarations of rules; declare each rule in fewer files")
	default:
		p.Sources = with(p.Sources, i, s)
	}
	return p, nil
}

// revoke removes a rule with its records. With a source, it removes only that record while another remains.
func (p *Policy) revoke(r Rule, source string) *model.Error {
	i, exists := slices.BinarySearchFunc(p.Rules, r, compareRules)
	if !exists {
		return model.Errorf(model.NotFound, "rule %q does not exist; a revocation must match a rule exactly", r)
	}
	from, to := p.findSources(r)
	if source != "" {
		record, isRecorded := slices.BinarySearchFunc(p.Sources, RuleSource{r, source}, compareSources)
		if !isRecorded {
			return model.Errorf(model.NotFound, "%q does not declare the rule %q", source, r)
		}
		if to-from > 1 {
			p.Sources = without(p.Sources, record)
			return nil
		}
	}
	p.Rules = without(p.Rules, i)
	if from < to {
		p.Sources = slices.Concat(p.Sources[:from], p.Sources[to:])
	}
	return nil
}
