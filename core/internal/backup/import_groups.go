package backup

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// importOffsets bounds the offsets of one ImportGroup, each of which can have 4 KiB of metadata.
const importOffsets = 256

// savedGroups returns the source's consumer groups, and reports the signs that some are outdated or missing.
func (m *importer) savedGroups() (groups []call.ImportGroup) {
	coordinators := m.origin().Coordinators
	for _, g := range m.cursors[importedCursors].Groups {
		if !m.cursors[call.GroupCoordinator(g.Name, coordinators)].Imported {
			groups = append(groups, g)
		}
	}
	for c := range model.GroupID(coordinators) {
		groups = append(groups, m.cursors[model.FirstCoordinatorGroup+c].Groups...)
	}
	for c := range model.GroupID(coordinators) {
		from := m.cursors[model.FirstCoordinatorGroup+c]
		if from.key == "" && m.source.Complete && from.warning == "" {
			from.warning = "the backup has no manifest"
		}
		if from.warning != "" && (m.source.Kafka || len(groups) > 0) {
			m.report.AddWarning(fmt.Sprintf("consumer groups of coordinator %d may have lost offsets: %s",
				model.FirstCoordinatorGroup+c, from.warning))
		}
	}
	return groups
}

// queueGroups imports the committed offsets, limited to the recovered messages like cursors.
func (m *importer) queueGroups() {
	catalog := m.catalog()
	for _, saved := range m.savedGroups() {
		var offsets []call.GroupOffset
		for _, o := range saved.Offsets {
			if ends := m.ends[o.TopicID]; int(o.Partition) < len(ends) {
				o.Offset = min(o.Offset, int64(ends[o.Partition]))
				offsets = append(offsets, o)
			}
		}
		coordinator := call.GroupCoordinator(saved.Name, call.CountCoordinators(catalog))
		for part := range slices.Chunk(offsets, importOffsets) {
			req := call.ImportGroup{Name: saved.Name, ProtocolType: saved.ProtocolType, Offsets: part,
				MapVersion: catalog.Version()}
			m.imported.Groups = append(m.imported.Groups, req)
			m.queue = append(m.queue, func(done func(error)) {
				m.Ask(coordinator, &req, func(_ call.Response, err *model.Error) {
					if err != nil {
						done(fmt.Errorf("restore consumer group %q: %w", req.Name, err))
						return
					}
					done(nil)
				})
			})
		}
	}
}
