// Package regexcost estimates how long Go takes to parse a regular expression, so that a slow one can be refused before it's parsed. A short
// expression with a tiny program can still take a long time. The package imports only the standard library.
package regexcost

import (
	"regexp"
	"strings"
)

// Budget is the total cost that a client may cause at once. Parsing that much takes up to about 20 ms.
const Budget = 32 << 10

const (
	// The parser copies and sorts a table for each Unicode class.
	perClass = 1024
	// At the end of each group, it can go through everything in the group again. That takes about a quarter as long.
	groupsPerRepeat = 4
	// If alternatives begin alike, it goes through them again for each part that they share. That takes about a 64th as long.
	prefixesPerRepeat = 64
	// To ignore case, the parser visits every character of a range.
	withoutCase = 16
)

var (
	ignoresCase = regexp.MustCompile(`\(\?[a-zA-Z]*i`)
	wideRunes   = regexp.MustCompile(`[^\x00-\x7f]|\\x\{`)
)

// Of returns the cost of an expression, which needn't be valid. An ordinary character costs 1. The memory that the compiled expression keeps
// grows with the cost, too.
func Of(text string) int {
	classes := strings.Count(text, `\p`) + strings.Count(text, `\P`)
	cost := len(text) + perClass*classes
	if ignoresCase.MatchString(text) {
		cost *= withoutCase
	}
	if strings.Contains(text, "|") {
		cost += len(text) * len(text) / prefixesPerRepeat
	}
	cost += cost * strings.Count(text, "(") / groupsPerRepeat
	if FoldsWideRange(text) {
		cost += Budget
	}
	return cost
}

// FoldsWideRange reports whether an expression may ignore case in a range beyond ASCII. Of rates such an expression above Budget.
func FoldsWideRange(text string) bool {
	return ignoresCase.MatchString(text) && wideRunes.MatchString(text) && strings.Contains(text, "[") && strings.Contains(text, "-")
}
