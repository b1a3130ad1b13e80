package errtext

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Shorten keeps at most about limit bytes of a text: its start, and its end, which often says what to do.
func Shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit/2], "") + "[...]" + strings.ToValidUTF8(text[len(text)-limit/2:], "")
}

// Escape writes control characters and invalid UTF-8 as Go escapes. Characters in keep stay as they are.
func Escape(text, keep string) string {
	var out strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		char := text[:size]
		if unicode.IsControl(r) && !strings.Contains(keep, char) || unicode.Is(unicode.Bidi_Control, r) ||
			r == utf8.RuneError && size == 1 {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		out.WriteString(char)
		text = text[size:]
	}
	return out.String()
}
