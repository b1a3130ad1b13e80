package main

import (
	"fmt"
	"strings"
)

// position locates a record in the topic.
type position struct {
	partition int32
	offset    int64
}

func (p position) String() string { return fmt.Sprintf("%d@%d", p.partition, p.offset) }

// record is the payload "ROLE N".
type record struct {
	role   string
	number int
}

func (r record) String() string   { return fmt.Sprint(r.role, " ", r.number) }
func (r record) partition() int32 { return int32(r.number % partitions) }

// stream is the records of one producer in one partition.
type stream struct {
	role      string
	partition int32
}

// streamEnds has, for each stream, the number after the highest one that was added.
type streamEnds map[stream]int

func (e streamEnds) add(r record) {
	s := stream{r.role, r.partition()}
	e[s] = max(e[s], r.number+1)
}

// observed is what the clients were told.
type observed struct {
	acked   map[record]int64 // the offset, or -1
	failed  map[record]string
	flushed map[string]int                 // by role
	reads   map[string]map[position]string // by group: the payloads
	// archived has the partitions of the archive whose record was read.
	archived  map[int32]bool
	ackedEnds streamEnds
	readEnds  map[string]streamEnds // by group
	settled   map[groupPosition]bool
	// problems need no log to be recognized.
	problems []string
}

func newObserved() *observed {
	o := &observed{
		acked:     map[record]int64{},
		failed:    map[record]string{},
		flushed:   map[string]int{},
		reads:     map[string]map[position]string{},
		archived:  map[int32]bool{},
		ackedEnds: streamEnds{},
		readEnds:  map[string]streamEnds{},
		settled:   map[groupPosition]bool{},
	}
	o.addGroup(dynamicGroup)
	o.addGroup(staticGroup)
	return o
}

// addGroup expects a group to read the topic.
func (o *observed) addGroup(group string) {
	o.reads[group] = map[position]string{}
	o.readEnds[group] = streamEnds{}
}

// parse adds the complete lines of a driver's output, and returns their length.
func (o *observed) parse(output string) (parsed int) {
	for line := range strings.Lines(output) {
		text, isComplete := strings.CutSuffix(line, "\n")
		if !isComplete {
			break
		}
		parsed += len(line)
		if !o.add(text) {
			o.problems = append(o.problems, text)
		}
	}
	return parsed
}

// add reports false for a fatal error, and for any line that it does not understand.
func (o *observed) add(line string) bool {
	scans := func(format string, values ...any) bool {
		_, err := fmt.Sscanf(line, format, values...)
		return err == nil
	}
	var r record
	var at position
	var group string
	switch {
	case scans("acked %s %d %d", &r.role, &r.number, &at.offset):
		o.acked[r] = at.offset
		o.ackedEnds.add(r)
	case scans("failed %s %d", &r.role, &r.number):
		o.failed[r] = line
	case scans("flushed %s %d", &r.role, &r.number):
		o.flushed[r.role] = r.number
	case scans("read %s %d %d %s %d", &group, &at.partition, &at.offset, &r.role, &r.number) && o.reads[group] != nil:
		if earlier, ok := o.reads[group][at]; ok && earlier != r.String() {
			o.problems = append(o.problems, fmt.Sprintf("group %s read both %q and %q at %v", group, earlier, r, at))
		}
		o.checkUnsettled(group, at)
		o.reads[group][at] = r.String()
		o.readEnds[group].add(r)
	case scans("held %s %d %d", &group, &at.partition, &at.offset):
		o.checkUnsettled(group, at)
	case scans("settled %s %d %d", &group, &at.partition, &at.offset):
		o.settled[groupPosition{group, at}] = true
	case scans("archived %s %d 0 "+seedRole+" %d", &group, &at.partition, &r.number) && int(at.partition) == r.number:
		o.archived[at.partition] = true
	default:
		return false
	}
	return true
}

// lastAcked returns the highest acknowledged number of a producer, or -1.
func (o *observed) lastAcked(role string) int {
	end := 0
	for partition := range int32(partitions) {
		end = max(end, o.ackedEnds[stream{role, partition}])
	}
	return end - 1
}
