package cli

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// BOM is the UTF-8 byte order mark.
const BOM = "\xef\xbb\xbf"

// ErrEncoding reports input that is not text in a supported encoding.
var ErrEncoding = errors.New("cannot decode the input as text")

// unmarkedUTF16 matches four ASCII characters in UTF-16 of either byte order.
var unmarkedUTF16 = regexp.MustCompile(`^(([\t\n\r -~]\x00){4}|(\x00[\t\n\r -~]){4})`)

// DecodeText removes a leading byte order mark from r and converts UTF-16 to UTF-8. Other bytes
// pass through unchanged. A complete line is never held back, so r can be interactive.
func DecodeText(r io.Reader) (io.Reader, error) {
	in := bufio.NewReaderSize(r, 64<<10)
	first, err := in.Peek(1)
	if errors.Is(err, io.EOF) {
		return strings.NewReader(""), nil
	} else if err != nil {
		return nil, err
	}
	n := min(in.Buffered(), 8)
	if first[0] == BOM[0] || first[0] >= 0xfe {
		n = 4
	}
	peeked, err := in.Peek(n)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	head := string(peeked)
	starts := func(prefix string) bool { return strings.HasPrefix(head, prefix) }
	switch {
	case starts(BOM):
		_, err = in.Discard(len(BOM))
		return in, err
	case starts("\xff\xfe\x00\x00"), starts("\x00\x00\xfe\xff"):
		return nil, fmt.Errorf("%w: it is UTF-32; convert it to UTF-8", ErrEncoding)
	case starts("\x1f\x8b\x08"):
		return nil, fmt.Errorf("%w: it is compressed with gzip; decompress it first", ErrEncoding)
	case unmarkedUTF16.MatchString(head):
		return nil, fmt.Errorf("%w: it looks like UTF-16 without a byte order mark; convert it to UTF-8", ErrEncoding)
	case len(head)%2 == 0 && (starts("\xff\xfe") || starts("\xfe\xff")):
		decoder := &utf16Reader{in: in, order: binary.LittleEndian}
		if starts("\xfe") {
			decoder.order = binary.BigEndian
		}
		_, err = in.Discard(2)
		return decoder, err
	}
	return in, nil
}

// utf16Reader converts UTF-16 to UTF-8. It fails on invalid input, where the decoder of
// golang.org/x/text would silently substitute U+FFFD.
type utf16Reader struct {
	in      *bufio.Reader
	order   binary.ByteOrder
	unit    [2]byte
	pending []byte // decoded and not yet returned
	err     error
}

func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && (len(u.pending) == 0 || len(u.pending) < len(p) && u.in.Buffered() >= 4) {
		r := u.readUnit()
		if u.err == nil && utf16.IsSurrogate(r) {
			if r = utf16.DecodeRune(r, u.readUnit()); r == utf8.RuneError && (u.err == nil || errors.Is(u.err, io.EOF)) {
				u.err = fmt.Errorf("%w: UTF-16 with an unpaired surrogate", ErrEncoding)
			}
		}
		if u.err == nil {
			u.pending = utf8.AppendRune(u.pending, r)
		}
	}
	if len(u.pending) == 0 {
		return 0, u.err
	}
	n := copy(p, u.pending)
	u.pending = append(u.pending[:0], u.pending[n:]...)
	return n, nil
}

// readUnit returns the next code unit, or sets u.err.
func (u *utf16Reader) readUnit() rune {
	if _, u.err = io.ReadFull(u.in, u.unit[:]); u.err == nil {
		return rune(u.order.Uint16(u.unit[:]))
	}
	if errors.Is(u.err, io.ErrUnexpectedEOF) {
		u.err = fmt.Errorf("%w: UTF-16 that ends in the middle of a character", ErrEncoding)
	}
	return 0
}

// maxTextBytes limits the files that are read into memory whole.
const maxTextBytes = 64 << 20

// ReadText reads r as Text does and converts CRLF and CR line endings to LF.
func ReadText(r io.Reader) (string, error) {
	r, err := DecodeText(r)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxTextBytes+1))
	if err != nil {
		return "", err
	}
	if len(text) > maxTextBytes {
		return "", fmt.Errorf("the file exceeds the limit of %d MiB", maxTextBytes>>20)
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), nil
}

// ReadTextFile is ReadAll for a named file. The name "-" is standard input.
func ReadTextFile(name string) (text string, err error) {
	f := os.Stdin
	if name != "-" {
		if f, err = os.Open(name); err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }()
	}
	if text, err = ReadText(f); err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}
