package live

import (
	"testing"

	"github.com/tapedeck/tapedeck/core"
)

func TestARackCanHaveAnyZonesName(t *testing.T) {
	for rack, isValid := range map[string]bool{"": true, "eu-west-1a": true, "US-ASHBURN-AD-1": true, "zone a": false} {
		p := core.Placement{Rack: rack}
		if err := completePlacement(&p); (err == nil) != isValid || p.Rack != rack {
			t.Errorf("rack %q becomes %q, with the error %v", rack, p.Rack, err)
		}
	}
}
