// Package lazyregexp compiles a regular expression when it's first used. A counted repetition such as {0,61} is slow to compile,
// and every command would wait for that as it starts. The package imports only the standard library.
package lazyregexp

import (
	"regexp"
	"sync"
)

// New returns a function that returns the compiled pattern. That function panics if the pattern is invalid.
func New(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}
