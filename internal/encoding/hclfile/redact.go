package hclfile

import (
	"regexp"
	"strings"
	"sync"

	"github.com/zclconf/go-cty/cty"
)

// privateTexts has, in lower case, what this process has got from file(), env() and sensitive variables. It's global because an error can
// quote such a value long after the configuration was loaded, as when a plugin fails to start.
var privateTexts sync.Map

// private records a value for Redact, and returns it.
func private(v cty.Value) cty.Value {
	for _, part := range cty.DeepValues(v) {
		if part.Type() == cty.String && part.IsKnown() && !part.IsNull() {
			privateTexts.Store(strings.ToLower(strings.TrimSpace(part.AsString())), nil)
		}
	}
	return v
}

// minPrivate is the length of the shortest text that Redact hides. Shorter ones would match by chance.
const minPrivate = 4

var (
	sourceLine = regexp.MustCompile(`\n[ \d]{4,} \| .*`)
	word       = regexp.MustCompile(`\\[nrt]|[^\s"'\\:;,()]+`)
)

// Redact returns the text of an error for readers on other machines. It leaves out source lines. It hides each word that is part of
// a value from file(), env() or a sensitive variable, or that contains one.
func Redact(err error) string {
	return word.ReplaceAllStringFunc(sourceLine.ReplaceAllString(err.Error(), ""), func(written string) string {
		w := strings.ToLower(strings.TrimRight(written, "."))
		for key := range privateTexts.Range {
			text, _ := key.(string)
			if min(len(w), len(text)) >= minPrivate && (strings.Contains(text, w) || strings.Contains(w, text)) {
				return "***"
			}
		}
		return written
	})
}
