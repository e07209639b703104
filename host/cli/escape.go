package cli

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape makes a text safe to print on one line of a terminal. Tenants choose the names and messages of their tasks, so
// these can contain control sequences, line breaks and characters that reverse the text. escape shows them as \x1b.
func Escape(s string) string { return escapeBut(s, "") }

// escapeLines is like escape, but keeps line breaks and tabs.
func escapeLines(s string) string { return escapeBut(s, "\n\t") }

// escapeBut is like escape, but leaves the characters in keep as they are.
func escapeBut(s, keep string) string {
	if plainASCII(s) {
		return s
	}
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], string(utf8.RuneError)): // not UTF-8
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case invisible(r) && !strings.ContainsRune(keep, r):
			quoted := strconv.QuoteRuneToASCII(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// plainASCII reports whether a text has only printable ASCII characters, as most do.
func plainASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' })
}

// invisible reports whether a character doesn't show up as itself.
func invisible(r rune) bool { return !unicode.IsGraphic(r) }
