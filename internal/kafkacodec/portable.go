package kafkacodec

import (
	"bytes"
	"encoding/binary"

	"github.com/klauspost/compress/zstd"

	"github.com/tapedeck/tapedeck/core/kafka"
)

// IsPortable reports whether records that a Decompressor has expanded to size bytes have the form that Kafka's clients
// write. The libraries here accept more than those of other consumers: several frames, extensions, larger windows.
// A stored batch in such a form could stop a consumer for ever.
func IsPortable(c kafka.Compression, compressed []byte, size int) bool {
	switch c {
	case kafka.Gzip:
		return isPortableGzip(compressed, size)
	case kafka.Snappy:
		return isPortableSnappy(compressed)
	case kafka.LZ4:
		return isPortableLZ4(compressed, size)
	case kafka.Zstd:
		return isPortableZstd(compressed)
	}
	return false
}

// isPortableGzip accepts one member. librdkafka reads only the first, and aborts if that is empty.
func isPortableGzip(data []byte, size int) bool {
	// An empty member ends with a checksum and a size of 0. A chance match only costs a conversion.
	const emptyTrailer, magic = "\x00\x00\x00\x00\x00\x00\x00\x00", "\x1f\x8b"
	lastHasAll := len(data) >= 4 && int(binary.LittleEndian.Uint32(data[len(data)-4:])) == size
	return lastHasAll && !bytes.Contains(data, []byte(emptyTrailer+magic))
}

// isPortableSnappy accepts a block, or one stream of them.
func isPortableSnappy(data []byte) bool {
	if !bytes.HasPrefix(data, []byte(xerialMagic)) {
		return isSnappyBlock(data)
	}
	in := cursor{rest: data}
	if string(in.take(len(xerialHeader))) != xerialHeader {
		return false
	}
	for in.more() {
		if !isSnappyBlock(in.xerialBlock()) {
			return false
		}
	}
	return true
}

// isSnappyBlock reports whether a valid S2 block is not empty and lacks S2's extension, a short copy with offset 0.
func isSnappyBlock(block []byte) bool {
	const literal, shortCopy, mediumCopy = 0, 1, 2
	const maxInlineLength = 59
	size, at := binary.Uvarint(block)
	for at < len(block) {
		tag := int(block[at])
		at++
		switch tag & 3 {
		case literal:
			length := tag >> 2
			if lengthBytes := length - maxInlineLength; lengthBytes > 0 {
				length = int((&cursor{rest: block[at:]}).number(lengthBytes))
				at += lengthBytes
			}
			at += length + 1
		case shortCopy:
			if tag>>5 == 0 && block[at] == 0 {
				return false
			}
			at++
		case mediumCopy:
			at += 2
		default:
			at += 4
		}
	}
	return size > 0
}

// isPortableLZ4 accepts one frame of independent blocks, which is all that Java's client reads.
func isPortableLZ4(data []byte, size int) bool {
	const (
		magic                                      = 0x184d2204
		requiredFlags                              = 0x60 // version 1, independent blocks
		hasBlockChecksums, hasSize, hasEndChecksum = 0x10, 0x08, 0x04
		blockSizeBits                              = 0x70
		uncompressedBlock                          = 1 << 31
	)
	in := cursor{rest: data}
	isFrame := in.number(4) == magic
	flags, descriptor := in.number(1), in.number(1)
	otherFlags := flags &^ (hasBlockChecksums | hasSize | hasEndChecksum)
	if !isFrame || otherFlags != requiredFlags || descriptor&^blockSizeBits != 0 || descriptor>>4 < 4 {
		return false
	}
	if flags&hasSize != 0 && in.number(8) != uint64(size) {
		return false
	}
	in.take(1) // the header's checksum
	for length := in.number(4); length != 0; length = in.number(4) {
		block := in.take(int(length &^ uncompressedBlock))
		isCompressed := length&uncompressedBlock == 0
		if len(block) == 0 || (isCompressed && !endsWithLiterals(block)) {
			return false
		}
		if flags&hasBlockChecksums != 0 {
			in.take(4)
		}
	}
	if flags&hasEndChecksum != 0 {
		in.take(4)
	}
	return in.atEnd()
}

// endsWithLiterals reports whether a valid lz4 block keeps the format's rules for its end, on which the reference
// decoder relies.
func endsWithLiterals(block []byte) bool {
	const offsetBytes, minMatch, minLastLiterals, minLastMatchToEnd = 2, 4, 5, 12
	match := 0
	// This runs for every few bytes that are produced, so it does without a cursor.
	for at := 0; at < len(block); {
		token := int(block[at])
		var literals int
		literals, at = lz4Length(block, at+1, token>>4)
		at += literals
		if at == len(block) {
			return match == 0 || (literals >= minLastLiterals && match+literals >= minLastMatchToEnd)
		}
		match, at = lz4Length(block, at+offsetBytes, token&15)
		match += minMatch
	}
	return false
}

// lz4Length completes a length that starts in a token, and returns the position after it.
func lz4Length(block []byte, at, start int) (length, end int) {
	length = start
	for continues := start == 15; continues && at < len(block); at++ {
		length += int(block[at])
		continues = block[at] == 255
	}
	return length, at
}

// isPortableZstd accepts one frame with a window that the reference decoder allows by default.
func isPortableZstd(data []byte) bool {
	const maxWindow, repeatedByteBlock = 128 << 20, 1
	var frame zstd.Header
	if frame.Decode(data) != nil || frame.Skippable || frame.WindowSize > maxWindow {
		return false
	}
	in := cursor{rest: data[frame.HeaderSize:]}
	for isLast := false; !isLast && !in.short; {
		header := in.number(3)
		isLast = header&1 != 0
		length := int(header >> 3)
		if header>>1&3 == repeatedByteBlock {
			length = 1
		}
		in.take(length)
	}
	if frame.HasCheckSum {
		in.take(4)
	}
	return in.atEnd()
}
