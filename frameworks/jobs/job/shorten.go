package job

import (
	"strings"
	"unicode/utf8"
)

// MaxMessage limits a message, in bytes of JSON, because a job stores the messages of its ended instances and runs.
const MaxMessage = 500

// Shorten returns a message as one short line. It's a copy, so that the rest doesn't stay in memory.
func Shorten(message string) string { return Beginning(OneLine(message), MaxMessage) }

// Beginning returns a copy of the longest prefix of text that fits in size bytes when it's stored as JSON.
func Beginning(text string, size int) string {
	text = strings.ToValidUTF8(text[:min(len(text), size)], "")
	for at, r := range text {
		switch {
		case r == '"' || r == '\\' || r == '\n':
			size -= len(`\n`)
		case r < ' ' || strings.ContainsRune("<>&\u2028\u2029", r):
			size -= len(`\u0000`)
		default:
			size -= utf8.RuneLen(r)
		}
		if size < 0 {
			return strings.Clone(text[:at])
		}
	}
	return strings.Clone(text)
}
