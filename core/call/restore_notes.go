package call

import (
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// The layout of RestoreStatus is frozen and a finished restore has no error to retry, so the report
// keeps its notes in Problem, one per line.
const ancestorNote = "the source was restored from cluster "

// AddWarning adds a warning that concerns the whole restore to a report.
func (m *RestoreStatus) AddWarning(text string) { m.Problem += text + "\n" }

// AddAncestor names an earlier cluster whose objects the source used but did not own.
func (m *RestoreStatus) AddAncestor(cluster uint64) {
	m.AddWarning(ancestorNote + model.FormatClusterID(cluster))
}

// Notes returns what AddWarning and AddAncestor added to a report.
func (m *RestoreStatus) Notes() (warnings []string, ancestors []uint64) {
	for line := range strings.Lines(m.Problem) {
		line = strings.TrimSuffix(line, "\n")
		id, named := strings.CutPrefix(line, ancestorNote)
		if cluster, err := strconv.ParseUint(id, 16, 64); named && err == nil {
			ancestors = append(ancestors, cluster)
		} else {
			warnings = append(warnings, line)
		}
	}
	return warnings, ancestors
}
