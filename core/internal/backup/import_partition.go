package backup

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// partitionImport restores one partition and fills its row of the report.
type partitionImport struct {
	*importer
	topic     *model.Topic
	partition int
	row       int

	group     model.GroupID
	from      loaded
	rebuild   *tier.Rebuild
	survey    *tier.Survey
	imported  []byte        // the partition's own manifest
	readStart *model.Offset // the first readable offset, if it differs from the start of the first object
}

// step returns the import as a step that, after an error, continues with the part that failed.
func (p *partitionImport) step() step {
	p.group = p.topic.Partitions[p.partition]
	parts := []step{p.load, p.rebuildLog, p.importLog, p.checkObjects, p.saveManifest}
	var run step
	run = func(done func(error)) {
		parts[0](func(err error) {
			if err == nil {
				parts = parts[1:]
			}
			if err != nil || len(parts) == 0 {
				done(err)
				return
			}
			run(done)
		})
	}
	return run
}

func (p *partitionImport) load(done func(error)) {
	load(p.s, p.report.Source, p.group, func(l loaded, err error) {
		if p.from = l; l.data != nil && clearlyBefore(l.written, p.topic.Created) {
			p.from.warn("manifest " + l.key + " is older than the topic, so its messages may be those of another " +
				"topic, from before the data directories were set back")
		}
		done(err)
	})
}

// rebuildLog replaces a manifest that is lost by what the data objects yield.
func (p *partitionImport) rebuildLog(done func(error)) {
	if p.from.key != "" {
		done(nil)
		return
	}
	if p.rebuild == nil {
		p.rebuild = p.s.NewRebuild(p.report.Source, p.group)
	}
	p.rebuild.Run(func(err error) {
		if err != nil {
			done(err)
			return
		}
		const missing = "the backup has no manifest"
		switch log := p.rebuild.Log(); {
		case !log.Empty():
			p.from.data = wire.Encode(&tier.Backup{Log: log, End: log.End()})
			p.from.warn(fmt.Sprintf("%s; recovered offsets %d to %d from %d of its %d data objects, and others may be lost",
				missing, log.Start, log.End()-1, len(log.Refs), p.rebuild.Found))
		case p.rebuild.Found > 0 || p.source.Complete:
			p.from.warn(missing + ", so the partition is empty")
		}
		done(nil)
	})
}

func (p *partitionImport) importLog(done func(error)) {
	p.Ask(p.group, &call.ImportLog{Manifest: p.from.data}, func(resp call.Response, failure *model.Error) {
		if failure != nil {
			done(fmt.Errorf("restore partition %d of topic %q: %w", p.partition, p.topic.Name, failure))
			return
		}
		var b tier.Backup
		if p.imported = resp.(*call.ImportLog).Manifest; p.imported != nil {
			if err := wire.Decode(p.imported, &b); err != nil {
				done(err)
				return
			}
		}
		out := &p.report.Partitions[p.row]
		if out.Start, out.End, p.ends[p.topic.ID][p.partition] = b.End, b.End, b.End; !b.Log.Empty() {
			out.Start, out.LastTime = b.Log.Start, b.Log.Refs[len(b.Log.Refs)-1].LastTime
		}
		if c := &b.Compacted; c.FirstPosition < c.EndPosition {
			p.chunks = append(p.chunks, chunkUse{p.row, c.FirstPosition, c.EndPosition})
			p.readStart, out.LastTime = &c.Start, max(out.LastTime, c.LastTime)
		} else if b.DeletedBelow > out.Start {
			p.readStart = &b.DeletedBelow
		}
		p.survey = p.s.NewSurvey(p.group, b.Log)
		done(nil)
	})
}

// checkObjects reports lost objects. They stay in the log, so that putting them back repairs it.
func (p *partitionImport) checkObjects(done func(error)) {
	v := p.survey
	v.Run(func(err error) {
		if err == nil && v.Lost > 0 {
			p.from.warn(fmt.Sprintf("messages between offsets %d and %d cannot be read; missing objects: %d, the first is %s",
				v.From, v.To-1, v.Lost, v.FirstKey))
		}
		for _, cluster := range v.Clusters {
			if !slices.Contains(p.source.Ancestors, cluster) {
				p.source.Ancestors = append(p.source.Ancestors, cluster)
			}
		}
		done(err)
	})
}

func (p *partitionImport) saveManifest(done func(error)) {
	out := &p.report.Partitions[p.row]
	out.Warning = p.from.warning
	p.save(p.group, p.imported, out.Start, func(err error) {
		if err == nil && p.readStart != nil {
			out.Start = *p.readStart
		}
		done(err)
	})
}
