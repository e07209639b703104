package display

import (
	"fmt"
	"strings"
)

// Excerpt returns the text if it has at most that many bytes. Otherwise it returns the beginning, followed by "...". No character
// is cut in two.
func Excerpt(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "..."
}

// Ends is like Excerpt, but leaves out the middle. Use it for errors, whose reason comes last.
func Ends(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return Excerpt(text, most/2) + strings.ToValidUTF8(text[len(text)-most/2:], "")
}

// maxListed is how many items List shows.
const maxListed = 5

// List joins the first few items for a log line, and says how many more there are.
func List(all []string) string { return FirstOf(all, maxListed) }

// FirstOf is like List, but the caller chooses how many items to show.
func FirstOf(all []string, most int) string {
	if len(all) <= most {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:most], ", "), len(all)-most)
}
