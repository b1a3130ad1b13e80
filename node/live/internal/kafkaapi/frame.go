package kafkaapi

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Limits of a request. They apply before it is decoded.
const (
	openRequestBytes    = 64 << 10 // of the requests that need no authentication
	defaultRequestBytes = 512 << 10
	maxProduceBytes     = 100 << 20 // as in Kafka; small nodes allow less
	// maxProduceEntries bounds the topics and partitions of a Produce request.
	maxProduceEntries = 20_000
	// kmsg checks each array's length against the bytes that remain, so a decoded request
	// is at most decodedFactor times as large as its encoding.
	decodedFactor = 32
)

var (
	be           = binary.BigEndian
	errMalformed = errors.New("the request is malformed")
)

// frameHeader is the fixed start of a request.
type frameHeader struct {
	size        int // of the rest of the request
	key         kmsg.Key
	version     int16
	correlation uint32
}

func readFrameHeader(r io.Reader) (frameHeader, error) {
	var b [12]byte
	_, err := io.ReadFull(r, b[:])
	return frameHeader{size: int(int32(be.Uint32(b[:]))) - 8, key: kmsg.Key(be.Uint16(b[4:])),
		version: int16(be.Uint16(b[6:])), correlation: be.Uint32(b[8:])}, err
}

// check returns an error if a request cannot be served.
func (h frameHeader) check(a api, produceBytes int) error {
	limit := defaultRequestBytes
	switch {
	case a.serve == nil:
		return fmt.Errorf("API %d (%s) is not supported", h.key, h.key.Name())
	case h.version < a.minVersion || h.version > a.maxVersion && h.key != kmsg.ApiVersions:
		return fmt.Errorf("version %d of %s is not supported", h.version, h.key.Name())
	case h.key == kmsg.Produce:
		limit = produceBytes
	case a.open:
		limit = openRequestBytes
	case a.maxBytes != 0:
		limit = a.maxBytes
	}
	if h.size < 0 || h.size > limit {
		return fmt.Errorf("a %s request has %d bytes; at most %d are allowed", h.key.Name(), h.size, limit)
	}
	return nil
}

// decodeBound is the most memory that decoding can add to a request. For Produce, see produceEntries.
func (h frameHeader) decodeBound(a api) int {
	if a.open || h.key == kmsg.Produce { // the open requests have no arrays
		return 0
	}
	return h.size * decodedFactor
}

// produceEntries counts the topics and partitions of a Produce request without decoding it, and returns 0 for
// other requests.
func (h frameHeader) produceEntries(data []byte) (int, error) {
	if h.key != kmsg.Produce {
		return 0, nil
	}
	s := scanner{rest: data}
	s.take(s.int16()) // client ID
	if h.version >= 3 {
		s.take(s.int16()) // transactional ID
	}
	s.take(6) // acks, timeout
	topics := max(0, s.int32())
	entries := topics
	for ; topics > 0 && !s.failed && entries <= maxProduceEntries; topics-- {
		s.take(s.int16())
		partitions := max(0, s.int32())
		entries += partitions
		for range min(partitions, maxProduceEntries) {
			s.take(4)
			s.take(s.int32())
		}
	}
	if s.failed || entries > maxProduceEntries {
		return 0, errMalformed
	}
	return entries, nil
}

// decode decodes the rest of a request that check and produceEntries have accepted. Byte fields alias data.
func (h frameHeader) decode(a api, data []byte) (body kmsg.Request, clientID string, err error) {
	body = h.key.Request()
	if body.SetVersion(h.version); h.key == kmsg.ApiVersions {
		return body, "", nil // the version may be unknown, and the fields do not matter
	}
	s := scanner{rest: data}
	clientID = string(s.take(s.int16()))
	if body.IsFlexible() {
		kmsg.SkipTags(&s)
	}
	if s.failed || body.ReadFrom(s.rest) != nil {
		return nil, "", errMalformed
	}
	return body, clientID, nil
}

// scanner reads fields without allocating. It implements kmsg.TagReader.
type scanner struct {
	rest   []byte
	failed bool
}

// take treats a negative length as null.
func (s *scanner) take(n int) []byte {
	if s.failed = s.failed || n > len(s.rest); s.failed || n < 0 {
		return nil
	}
	field := s.rest[:n]
	s.rest = s.rest[n:]
	return field
}

func (s *scanner) int16() int {
	if b := s.take(2); b != nil {
		return int(int16(be.Uint16(b)))
	}
	return 0
}

func (s *scanner) int32() int {
	if b := s.take(4); b != nil {
		return int(int32(be.Uint32(b)))
	}
	return 0
}

func (s *scanner) Span(n int) []byte { return s.take(n) }
func (s *scanner) Ok() bool          { return !s.failed }

func (s *scanner) Uvarint() uint32 {
	v, n := binary.Uvarint(s.rest)
	s.failed = s.failed || n <= 0
	s.take(n)
	return uint32(v)
}

// appendResponse appends a response with its header.
func appendResponse(dst []byte, correlation uint32, resp kmsg.Response) []byte {
	dst = be.AppendUint32(be.AppendUint32(dst, 0), correlation)
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		dst = append(dst, 0) // no tags
	}
	if dst = resp.AppendTo(dst); dst != nil { // nil: a string is too long
		be.PutUint32(dst, uint32(len(dst)-4))
	}
	return dst
}
