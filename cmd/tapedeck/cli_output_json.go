package main

import (
	"bytes"
	"fmt"
	"io"
)

// jsonWriter escapes the control characters that JSON allows in strings, U+007F to U+009F, because
// terminals interpret some of them. Each Write must hold whole characters of valid UTF-8.
type jsonWriter struct{ out io.Writer }

func (w jsonWriter) Write(text []byte) (int, error) {
	const del, c1Lead, lastC1 = 0x7f, 0xc2, 0x9f
	if bytes.IndexByte(text, del) < 0 && bytes.IndexByte(text, c1Lead) < 0 {
		return w.out.Write(text)
	}
	escaped := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == del:
			escaped = append(escaped, `\u007f`...)
		case text[i] == c1Lead && i+1 < len(text) && text[i+1] <= lastC1:
			i++
			escaped = fmt.Appendf(escaped, `\u%04x`, text[i])
		default:
			escaped = append(escaped, text[i])
		}
	}
	if _, err := w.out.Write(escaped); err != nil {
		return 0, err
	}
	return len(text), nil
}
