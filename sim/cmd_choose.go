package sim

import (
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/core/choice"
)

func init() { handlers["choose"] = (*scenario).choose }

// choose SITE [one=1] takes the rare way at a site of core/choice in one of so
// many of its hits; one=0 leaves it to the code again.
func (s *scenario) choose(c *command) {
	site := choice.Site(c.arg("site"))
	if _, known := choice.Sites()[site]; !known {
		c.fail("unknown site %q; the sites are %v", site, slices.Sorted(maps.Keys(choice.Sites())))
	}
	if s.w.choices == nil {
		s.w.choices = Choices{}
	}
	s.w.choices[site] = c.num("one", 1)
}
