package kafkaapi

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Limits of a request. They apply before it is decoded.
const (
	openRequestBytes    = 64 << 10 // of the requests that need no authentication
	defaultRequestBytes = 512 << 10
	maxProduceBytes     = 100 << 20 // as in Kafka; small nodes allow less
	// maxProduceEntries bounds the topics, partitions and tagged fields of a Produce request.
	maxProduceEntries = 20_000
	// kmsg checks each array's length against the bytes that remain, so a decoded request
	// is at most decodedFactor times as large as its encoding. In a flexible version, three bytes can
	// make it allocate a map for unknown tagged fields.
	decodedFactor         = 32
	flexibleDecodedFactor = 128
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
	flexible    bool // the version has compact lengths and tagged fields
	isRawToken  bool // see readRawTokenHeader
}

func readFrameHeader(r io.Reader) (frameHeader, error) {
	var b [12]byte
	_, err := io.ReadFull(r, b[:])
	h := frameHeader{size: int(int32(be.Uint32(b[:]))) - 8, key: kmsg.Key(be.Uint16(b[4:])),
		version: int16(be.Uint16(b[6:])), correlation: be.Uint32(b[8:])}
	if body := h.key.Request(); body != nil { // check refuses an unknown key
		body.SetVersion(h.version)
		h.flexible = body.IsFlexible()
	}
	return h, err
}

// readRawTokenHeader reads the start of the SASL message that follows version 0 of SaslHandshake. That message and
// its response have only a size before them. It is served as the SaslAuthenticate request of later versions.
func readRawTokenHeader(r io.Reader) (frameHeader, error) {
	var b [4]byte
	_, err := io.ReadFull(r, b[:])
	return frameHeader{size: int(int32(be.Uint32(b[:]))), key: kmsg.SASLAuthenticate, isRawToken: true}, err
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

// request returns an empty request of the frame's API and version.
func (h frameHeader) request() kmsg.Request {
	body := h.key.Request()
	body.SetVersion(h.version)
	return body
}

// decodeBound is the most memory that decoding can add to a request. For Produce, see produceEntries.
func (h frameHeader) decodeBound(a api) int {
	switch {
	case a.open || h.key == kmsg.Produce: // the open requests have no arrays
		return 0
	case h.flexible:
		return h.size * flexibleDecodedFactor
	}
	return h.size * decodedFactor
}

// scan returns a scanner at the start of a request's body.
func (h frameHeader) scan(data []byte) (s scanner, clientID []byte) {
	s = scanner{rest: data, flexible: h.flexible}
	clientID = s.take(s.int16())
	s.skipTags()
	return s, clientID
}

// produceEntries counts the topics, partitions and tagged fields of a Produce request without decoding it, and
// returns 0 for other requests.
func (h frameHeader) produceEntries(data []byte) (int, error) {
	if h.key != kmsg.Produce {
		return 0, nil
	}
	s, _ := h.scan(data)
	if h.version >= 3 {
		s.text() // transactional ID
	}
	s.take(6) // acks, timeout
	topics := max(0, s.length())
	entries := topics
	for ; topics > 0 && !s.failed && entries <= maxProduceEntries; topics-- {
		if h.version >= produceByID {
			s.take(len(uuid{}))
		} else {
			s.text()
		}
		partitions := max(0, s.length())
		entries += partitions
		for range min(partitions, maxProduceEntries) {
			s.take(4)
			s.take(s.length())
			entries += s.skipTags()
		}
		entries += s.skipTags()
	}
	entries += s.skipTags()
	if s.failed || entries > maxProduceEntries {
		return 0, errMalformed
	}
	return entries, nil
}

// decode decodes the rest of a request that check and produceEntries have accepted. Byte fields alias data.
func (h frameHeader) decode(a api, data []byte) (body kmsg.Request, clientID string, err error) {
	if h.isRawToken {
		return &kmsg.SASLAuthenticateRequest{SASLAuthBytes: data}, "", nil
	}
	body = h.request()
	if h.version > a.maxVersion { // of ApiVersions, whose response tells the client the right one
		return body, "", nil
	}
	s, client := h.scan(data)
	if s.failed || (a.open && !h.hasFewTags(s)) || body.ReadFrom(s.rest) != nil {
		return nil, "", errMalformed
	}
	return body, string(client), nil
}

// hasFewTags reports whether the tagged fields of an open request, which is charged only for its size, are harmless.
func (h frameHeader) hasFewTags(s scanner) bool {
	const maxTags = 16
	if !s.flexible {
		return true
	}
	s.take(s.length()) // the SASL message, or the client's software name
	if h.key == kmsg.ApiVersions {
		s.text()
	}
	if h.key == kmsg.ApiVersions && h.version >= 5 {
		s.text()
		s.take(4)
	}
	return s.skipTags() <= maxTags
}

// scanner reads fields without allocating.
type scanner struct {
	rest     []byte
	flexible bool
	failed   bool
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

func (s *scanner) uvarint() int {
	v, n := binary.Uvarint(s.rest)
	s.failed = s.failed || n <= 0 || v > math.MaxInt32
	if s.take(n) == nil {
		return 0
	}
	return int(v)
}

// length reads the length of an array or of bytes.
func (s *scanner) length() int {
	if s.flexible {
		return s.uvarint() - 1
	}
	return s.int32()
}

func (s *scanner) text() []byte {
	if s.flexible {
		return s.take(s.length())
	}
	return s.take(s.int16())
}

// skipTags returns the number of tagged fields at the end of a structure.
func (s *scanner) skipTags() int {
	if !s.flexible {
		return 0
	}
	count := s.uvarint()
	for i := 0; i < count && !s.failed; i++ {
		s.uvarint()
		s.take(s.uvarint())
	}
	return count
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
