// Package shell quotes text for a POSIX shell. It imports no other package of Mezzo.
package shell

import (
	"regexp"
	"strings"
)

// Quote returns a command line with each word in single quotes. Stored jobs contain the result, so another style, such as that
// of mvdan.cc/sh, would restart them.
func Quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return strings.Join(quoted, " ")
}

var plain = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Word quotes a word only if it needs quotes. Use it for commands that people read.
func Word(word string) string {
	if plain.MatchString(word) {
		return word
	}
	return Quote(word)
}
