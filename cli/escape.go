package cli

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Escape makes a text safe to print on one line of a terminal. Tenants choose the names and messages of their tasks, so
// these can contain control sequences, line breaks and characters that reverse the text. Escape shows them as \x1b.
func Escape(s string) string { return escapeBut(s, "") }

// escapeLines is like Escape, but keeps line breaks and tabs.
func escapeLines(s string) string { return escapeBut(s, "\n\t") }

// escapeBut is like Escape, but leaves the characters in keep as they are.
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

var (
	// harmless matches the sequences that set colors or erase the line.
	harmless = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\x1b\[[0-9;:]{0,64}[mK]`) })
	// unfinished matches the beginning of such a sequence at the end of a text.
	unfinished = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\x1b(\[[0-9;:]{0,64})?$`) })
)

// escaper writes a task's output to a terminal. Colors and progress bars work, but other control sequences are escaped: they could
// overwrite the clipboard, or make the terminal type into the user's shell.
type escaper struct {
	to   io.Writer
	rest string // an incomplete character or sequence
}

// escaped returns a writer that escapes what it gets if w is a terminal. Call flush after the last write.
func escaped(w io.Writer) (_ io.Writer, flush func() error) {
	if _, ok := screen(w); !ok {
		return w, func() error { return nil }
	}
	safe := &escaper{to: w}
	return safe, safe.flush
}

func (e *escaper) Write(data []byte) (int, error) {
	e.rest += string(data)
	end := len(e.rest)
	for i := max(0, end-utf8.UTFMax); i < end; i++ {
		if !utf8.FullRuneInString(e.rest[i:]) {
			end = i
		}
	}
	if at := unfinished().FindStringIndex(e.rest); at != nil {
		end = at[0]
	}
	return len(data), e.send(end)
}

func (e *escaper) flush() error { return e.send(len(e.rest)) }

// send writes the first n bytes of the rest.
func (e *escaper) send(n int) error {
	const keep = "\n\t\r\b"
	var b strings.Builder
	done := 0
	for _, at := range harmless().FindAllStringIndex(e.rest[:n], -1) {
		b.WriteString(escapeBut(e.rest[done:at[0]], keep) + e.rest[at[0]:at[1]])
		done = at[1]
	}
	b.WriteString(escapeBut(e.rest[done:n], keep))
	e.rest = e.rest[n:]
	_, err := io.WriteString(e.to, b.String())
	return err
}
