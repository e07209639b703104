package display

import (
	"fmt"

	"github.com/agext/levenshtein"
)

// Suggest returns `; did you mean "x"?` with the known name that is most similar to wrong, or "" if none is.
func Suggest(wrong string, known []string) string {
	best, distance := "", 3
	for _, k := range known {
		if d := levenshtein.Distance(wrong, k, nil); d < distance && d < len(k) {
			best, distance = k, d
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf("; did you mean %q?", best)
}
