package cli

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// Count returns "1 warning", "2 warnings" and so on.
func Count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// SomeOf joins the first 10 names, and says how many more there are.
func SomeOf(names []string) string { return display.FirstOf(names, 10) }
