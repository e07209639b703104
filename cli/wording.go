package cli

import (
	"fmt"
	"strings"
)

// Count returns "1 warning", "2 warnings" and so on.
func Count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// SomeOf joins the first 10 names, and says how many more there are.
func SomeOf(names []string) string { return FirstOf(names, 10) }

// FirstOf is like SomeOf, but the caller chooses how many names to show.
func FirstOf(names []string, most int) string {
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
