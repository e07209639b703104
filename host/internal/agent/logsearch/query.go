// Package logsearch selects lines from a task's stdout or stderr, by their times and their text. It reads the files in the sandbox,
// and keeps no index.
//
// It imports logship, which opens those files safely, and the formats timemark and logblock.
package logsearch

import (
	"fmt"
	"net/url"
	"regexp"
	"regexp/syntax"
	"strconv"
	"time"
)

// These limit a pattern, because the time to match a byte grows with the size of the pattern's program.
const maxPattern, maxInstructions = 1000, 2000

// Query says which lines to select. It can be used for several files.
type Query struct {
	// since and until are zero if there is no such limit.
	since, until time.Time
	// pattern is nil to select all lines. Otherwise, before and after count the lines of context.
	pattern       *regexp.Regexp
	before, after int
	// last is how many of the selected lines to keep, from the end. It's negative for all.
	last int
}

// Parse reads a query from the parameters of a request.
func Parse(params url.Values) (q Query, err error) {
	q.last = -1
	for name, to := range map[string]*int{"before": &q.before, "after": &q.after, "lines": &q.last} {
		if text := params.Get(name); text != "" {
			if *to, err = strconv.Atoi(text); err != nil || *to < 0 {
				return q, fmt.Errorf("%s must be a number of lines", name)
			}
		}
	}
	for name, to := range map[string]*time.Time{"since": &q.since, "until": &q.until} {
		if text := params.Get(name); text != "" && to.UnmarshalText([]byte(text)) != nil {
			return q, fmt.Errorf("%s must be a time such as 2027-01-05T14:00:00Z", name)
		}
	}
	if text := params.Get("grep"); text != "" {
		q.pattern, err = compile(text)
	}
	return q, err
}

// compile is like regexp.Compile, but refuses patterns that cost too much.
func compile(pattern string) (*regexp.Regexp, error) {
	if len(pattern) > maxPattern {
		return nil, fmt.Errorf("the pattern has more than %d bytes", maxPattern)
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if program, err := syntax.Compile(tree.Simplify()); err != nil || len(program.Inst) > maxInstructions {
		return nil, fmt.Errorf("the pattern %q costs too much; repeat less", pattern)
	}
	return regexp.Compile(pattern)
}

func (q Query) covers(t time.Time) bool {
	return !t.Before(q.since) && (q.until.IsZero() || !t.After(q.until))
}
