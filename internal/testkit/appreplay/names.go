package appreplay

import (
	"fmt"
	"regexp"
)

var (
	programName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,62}$`)
	// reservedName matches the hosts that package apptest names itself.
	reservedName = regexp.MustCompile(`^(n\d+|client\d+|admin|monitor|rebalancer)$`)
)

// CheckProgramName returns an error unless a name works as a host, as a file name and as the target of a fault.
func CheckProgramName(name string) error {
	if !programName.MatchString(name) {
		return fmt.Errorf("invalid name %.80q: use up to 63 lower-case letters, digits and hyphens, "+
			"beginning with a letter", name)
	}
	if reservedName.MatchString(name) {
		return fmt.Errorf("the name %q is reserved for the cluster's own hosts", name)
	}
	return nil
}
