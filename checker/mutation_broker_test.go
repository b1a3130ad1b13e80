package checker_test

import (
	"fmt"
	"slices"

	"pgregory.net/rapid"
)

// object is a JSON object of a history. Its values are ints, strings, bools, objects and []any.
type object = map[string]any

const (
	attemptLimit = 2
	wantedTag    = "red"
)

// broker writes the history of a correct broker whose clients take turns. Topic t has the ordered subscription t/a,
// and the shared subscription t/b, whose dead letters go to the topic dead.
type broker struct {
	t     *rapid.T
	lines []object
	logs  [][]object // by partition: the messages as published, and their identity
	dead  []object

	producer int // -1: none
	payloads int
	pulls    int

	hasOrdered         bool
	generation, member int
	cursors, positions []int

	hasShared, isFiltered bool
	sharedNext            []int // by partition: everything below is acked, dead or unwanted
}

func (b *broker) intn(n int) int { return rapid.IntRange(0, n-1).Draw(b.t, "choice") }

func (b *broker) add(outcome, kind string, body object) {
	b.lines = append(b.lines, object{"client": 1, "outcome": outcome, kind: body})
}

func drawHistory(t *rapid.T) []object {
	b := &broker{t: t, generation: 1}
	partitions := 1 + b.intn(3)
	b.producer = b.intn(3) - 1
	b.logs = make([][]object, partitions)
	b.add("ok", "create", object{"topic": "t", "partitions": partitions})
	for range 2 + b.intn(14) {
		p := b.intn(partitions)
		switch choice := b.intn(10); {
		case choice < 4:
			b.publish(p)
		case choice == 4:
			b.fetch(p)
		case choice < 8:
			b.useOrdered(p)
		default:
			b.useShared(p)
		}
	}
	b.publish(0)
	b.finish(b.intn(4) > 0)
	return b.lines
}

func (b *broker) publish(p int) {
	var messages []any
	for range 1 + b.intn(2) {
		b.payloads++
		messages = append(messages, object{"payload": b.payloads, "key": fmt.Sprintf("k%d%d", p, b.intn(2)),
			"tag": []string{wantedTag, "blue"}[b.intn(2)]})
	}
	offset := len(b.logs[p])
	request := func() object {
		body := object{"topic": "t", "partition": p, "messages": clone(messages)}
		if b.producer >= 0 {
			body["producer"], body["epoch"], body["sequence"] = b.producer, b.producer, offset
		}
		return body
	}
	store := func() {
		for _, m := range messages {
			b.logs[p] = append(b.logs[p], m.(object))
		}
	}
	answered := request()
	switch b.intn(6) {
	case 4: // it is refused, and tried again
		b.add("refused", "publish", request())
	case 5: // the response is lost
		b.add("unknown", "publish", request())
		store()
		if b.intn(2) == 0 {
			return
		}
		if b.producer >= 0 {
			answered["offset"], answered["duplicate"] = offset, true
			b.add("ok", "publish", answered)
			return
		}
	}
	answered["offset"] = len(b.logs[p])
	store()
	b.add("ok", "publish", answered)
}

// read returns the messages at [from, to) of a partition as a reader gets them.
func (b *broker) read(p, from, to int) (messages []any) {
	for offset := from; offset < min(to, len(b.logs[p])); offset++ {
		messages = append(messages, object{"offset": offset, "payload": b.logs[p][offset]["payload"],
			"append_time": 100 + offset})
	}
	return messages
}

func (b *broker) fetch(p int) {
	from := b.intn(len(b.logs[p]) + 1)
	b.add("ok", "fetch", object{"topic": "t", "partition": p, "offset": from, "messages": b.read(p, from, from+3),
		"high_watermark": len(b.logs[p]), "fresh": true})
}

func cursorList(offsets []int) (list []any) {
	for p, offset := range offsets {
		list = append(list, object{"partition": p, "offset": offset})
	}
	return list
}

// subscribe creates a subscription, and returns where it starts.
func (b *broker) subscribe(settings object) []int {
	start := make([]int, len(b.logs))
	if b.intn(3) == 2 {
		for p := range start {
			start[p] = len(b.logs[p])
		}
		settings["start"], settings["cursors"] = "latest", cursorList(start)
	}
	b.add("ok", "create", settings)
	return start
}

func (b *broker) useOrdered(p int) {
	if !b.hasOrdered {
		b.hasOrdered = true
		b.cursors = b.subscribe(object{"subscription": "t/a"})
		b.positions = append([]int{}, b.cursors...)
	}
	switch b.intn(8) {
	case 5: // another member takes over
		b.generation++
		b.member++
		copy(b.positions, b.cursors)
	case 6:
		b.generation++
		b.cursors[p] = b.intn(len(b.logs[p]) + 1)
		copy(b.positions, b.cursors)
		target := []any{object{"partition": p, "offset": b.cursors[p]}}
		b.add("ok", "seek", object{"subscription": "t/a", "to": "offsets", "offsets": target,
			"generation": b.generation, "cursors": clone(target)})
	case 7:
		b.add("ok", "describe", object{"subscription": "t/a", "partitions": []any{
			object{"partition": p, "cursor": b.cursors[p], "high_watermark": len(b.logs[p]), "log_start": 0}}})
	default:
		b.pullOrdered(p)
		if b.intn(3) > 0 {
			b.ackOrdered(p)
		}
	}
}

func (b *broker) pull(subscription string, p int, messages []any) object {
	for _, m := range messages {
		m.(object)["partition"] = p
	}
	b.pulls++
	body := object{"subscription": subscription, "pull_sequence": b.pulls, "messages": messages}
	b.add("ok", "pull", body)
	return body
}

func (b *broker) pullOrdered(p int) {
	messages := b.read(p, b.positions[p], b.positions[p]+1+b.intn(3))
	b.positions[p] += len(messages)
	body := b.pull("t/a", p, messages)
	body["member"], body["generation"] = fmt.Sprint("m", b.member), b.generation
}

func (b *broker) ackOrdered(p int) {
	if b.cursors[p] < b.positions[p] {
		b.cursors[p] = b.positions[p]
		b.add("ok", "ack", object{"subscription": "t/a", "member": fmt.Sprint("m", b.member), "generation": b.generation,
			"partition": p, "next": b.cursors[p], "cursor": b.cursors[p]})
	}
}

// useShared delivers the next message of a partition until it is acked or dead.
func (b *broker) useShared(p int) {
	if !b.hasShared {
		b.hasShared, b.isFiltered = true, b.intn(3) == 2
		settings := object{"subscription": "t/b", "shared": true, "attempts": attemptLimit, "dead_letters": "dead",
			"lease": 1_000_000}
		if b.isFiltered {
			settings["filtered"], settings["tag"] = true, wantedTag
		}
		b.sharedNext = b.subscribe(settings)
	}
	offset := b.sharedNext[p]
	if offset == len(b.logs[p]) {
		return
	}
	b.sharedNext[p]++
	if b.isFiltered && b.logs[p][offset]["tag"] != wantedTag {
		return
	}
	for attempt := 1; attempt <= attemptLimit; attempt++ {
		messages, member := b.read(p, offset, offset+1), fmt.Sprint("m", b.intn(2))
		messages[0].(object)["attempt"] = attempt
		body := b.pull("t/b", p, messages)
		body["member"], body["generation"], body["delivery"] = member, 1, b.pulls
		response := object{"subscription": "t/b", "member": member, "generation": 1, "partition": p}
		if b.intn(3) < 2 {
			response["offsets"] = []any{offset}
			b.add("ok", "ack", response)
			return
		}
		response["offset"] = offset
		b.add("ok", "nack", response)
	}
	b.dead = append(b.dead, object{"offset": len(b.dead), "payload": b.logs[p][offset]["payload"]})
}

func (b *broker) finish(drain bool) {
	for p := 0; drain && p < len(b.logs); p++ {
		for b.hasOrdered && b.cursors[p] < len(b.logs[p]) {
			b.pullOrdered(p)
			b.ackOrdered(p)
		}
		for b.hasShared && b.sharedNext[p] < len(b.logs[p]) {
			b.useShared(p)
		}
	}
	for p, log := range b.logs {
		start := 0
		if b.intn(5) == 4 { // retention
			start = b.intn(len(log) + 1)
		}
		cut := start + b.intn(len(log)-start+1)
		b.addLog("t", p, start, len(log), b.read(p, start, cut))
		if cut < len(log) {
			b.addLog("t", p, start, len(log), b.read(p, cut, len(log)))
		}
	}
	tellsCursors := b.intn(3) > 0
	if b.hasOrdered && tellsCursors {
		for cursors := range slices.Chunk(cursorList(b.cursors), 2) {
			b.lines = append(b.lines, object{"cursors": object{"subscription": "t/a", "partitions": cursors}})
		}
	}
	if b.hasShared {
		var letters []any
		for _, letter := range b.dead {
			letters = append(letters, letter)
		}
		b.addLog("dead", 0, 0, len(letters), letters)
	}
	if b.hasShared && tellsCursors && drain {
		b.lines = append(b.lines, object{"cursors": object{"subscription": "t/b", "partitions": cursorList(b.sharedNext)}})
	}
	b.lines = append(b.lines, object{"drained": drain})
}

func (b *broker) addLog(topic string, p, start, end int, messages []any) {
	b.lines = append(b.lines, object{"log": object{"topic": topic, "partition": p, "log_start": start,
		"high_watermark": end, "messages": messages}})
}

func clone(value any) any {
	switch v := value.(type) {
	case object:
		copied := object{}
		for name, field := range v {
			copied[name] = clone(field)
		}
		return copied
	case []any:
		copied := []any{}
		for _, item := range v {
			copied = append(copied, clone(item))
		}
		return copied
	}
	return value
}
