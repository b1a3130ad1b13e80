package clientcmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// lineOrigin is what a line of --format jsonl says about its topic and partition.
type lineOrigin struct {
	Topic           string // only export writes it
	Partition       *uint32
	Offset          *uint64
	PartitionChosen bool
}

var errOtherTopic = errors.New("the message was exported from another topic")

// streamStart keeps the bytes of a stream until its first message is emitted.
type streamStart struct {
	bytes   []byte
	isEnded bool
}

func (s *streamStart) Write(data []byte) (int, error) {
	if !s.isEnded {
		s.bytes = append(s.bytes, data...)
	}
	return len(data), nil
}

// readStream emits messages as they arrive. An export of another topic than the target is first saved in a temporary
// file, because it may be the start of an export of all topics.
func (c *pubCmd) readStream(in io.Reader, emit func(inputMessage) error) error {
	if c.Format != "jsonl" {
		return c.readMessages(in, emit)
	}
	var start streamStart
	err := c.readMessages(io.TeeReader(in, &start), func(m inputMessage) error {
		start = streamStart{isEnded: true}
		return emit(m)
	})
	if start.isEnded || !errors.Is(err, errOtherTopic) {
		return err
	}
	saved, err := os.CreateTemp("", "tapedeck-pub-")
	if err != nil {
		return fmt.Errorf("save the input in a temporary file (--file needs none): %w", err)
	}
	defer func() { _ = saved.Close() }()
	if pipe, isPipe := in.(*inputPipe); isPipe {
		pipe.copyTo(saved.Name()) // it is the only copy, so it stays until pub has succeeded
	} else if err := os.Remove(saved.Name()); err != nil { // it stays readable, and no way of exiting leaves it behind
		return err
	}
	if _, err := io.Copy(saved, io.MultiReader(bytes.NewReader(start.bytes), in)); err != nil {
		return fmt.Errorf("save the input in a temporary file (--file needs none): %w", err)
	}
	if _, err := saved.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return c.readTwice(saved, "the input", emit)
}

// checkTopic keeps the messages of several exported topics from entering one.
func (c *pubCmd) checkTopic(topic string) error {
	if topic == "" {
		return nil
	}
	if c.inputTopic != "" && topic != c.inputTopic {
		return fmt.Errorf("the input has messages of several topics, %q and %q; export one with --topic",
			c.inputTopic, topic)
	}
	// A stream may turn out to have several topics only after the first one is published.
	if !c.isCheckedFirst && topic != c.Topic {
		return fmt.Errorf("%w, %q", errOtherTopic, topic)
	}
	c.inputTopic = topic
	return nil
}

// partitionOf returns the partition for a line's message, or nil if the producer is to choose.
func (c *pubCmd) partitionOf(o *lineOrigin, hasKey bool) (*uint32, error) {
	// A line with an offset describes a stored message, whose partition may only follow from its key.
	isChosen := o.PartitionChosen || (o.Partition != nil && o.Offset == nil)
	switch {
	case c.Partition != nil:
		return c.Partition, nil
	case isChosen && o.Partition == nil:
		return nil, errors.New("partitionChosen needs a partition")
	case isChosen && c.partitions > 0 && *o.Partition >= c.partitions:
		return nil, fmt.Errorf("the message belongs in partition %d, but the partition count of topic %q is %d; "+
			"add partitions, or pass --partition", *o.Partition, c.Topic, c.partitions)
	case isChosen:
		return o.Partition, nil
	case !hasKey && o.Topic != "" && o.Partition != nil && c.partitions > 0:
		// The log does not record whether a message without a key had its partition chosen. Any partition suits it.
		return new(*o.Partition % c.partitions), nil
	}
	return nil, nil //nolint:nilnil // the producer chooses
}
