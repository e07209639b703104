package cli

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/mezzo-cluster/mezzo/internal/cmdline"
	"github.com/mezzo-cluster/mezzo/internal/encoding/table"
)

// tableWidth is how wide a table may be, in characters, without -o wide.
const tableWidth = cmdline.Width

// Rows is the output of a command, as a table and as JSON.
type Rows struct {
	// facts are lines above the table, each with a name and a value.
	facts  [][2]string
	Header []string
	Cells  [][]string
	// cut names the columns that may be shortened to make the table fit. Don't add columns that people copy from, such
	// as IDs.
	cut []string
	// wrap continues the last column on further lines. Use it for sentences that people need in full.
	wrap bool
	// Details is how many of the last columns are shown by -o wide only.
	Details int
	// Notes are lines below the table.
	Notes []string
	// Empty is printed instead of a table without rows.
	Empty string
	// Failed makes a listing exit with an error after it has printed the rows.
	Failed bool
	// Value is printed by -o json.
	Value  any
	colors palette
}

// Fact adds a line above the table, unless the value is empty.
func (r *Rows) Fact(name, value string) {
	if value != "" {
		r.facts = append(r.facts, [2]string{name, value})
	}
}

// Print writes the rows in the format that --output selects.
func (o *Options) Print(w io.Writer, r Rows) error {
	if o.Output == "json" {
		return cmdline.PrintJSON(w, r.Value)
	}
	r.colors = paletteOf(w)
	_, err := io.WriteString(w, r.table(o.Output == "wide"))
	return err
}

// table renders the rows, with the facts above and the notes below them.
func (r Rows) table(wide bool) string {
	var b strings.Builder
	for _, f := range r.facts {
		b.WriteString(r.colors.paint(text.Bold, fmt.Sprintf("%-12s", f[0]+":")) + r.colors.state(Escape(f[1])) + "\n")
	}
	if len(r.facts) > 0 {
		b.WriteString("\n")
	}
	if len(r.Cells) > 0 {
		r.writeCells(&b, wide)
	} else if r.Empty != "" {
		b.WriteString(r.Empty + "\n")
	}
	for _, n := range r.Notes {
		b.WriteString(escapeLines(n) + "\n")
	}
	return b.String()
}

// writeCells writes the table, fitted to the terminal unless it's wide.
func (r Rows) writeCells(b *strings.Builder, wide bool) {
	shown := len(r.Header)
	if !wide {
		shown -= r.Details
	}
	lines := [][]string{r.Header[:shown]}
	for _, c := range r.Cells {
		line := make([]string, shown)
		for i := range line {
			line[i] = Escape(c[i])
		}
		lines = append(lines, line)
	}
	widths := table.Widths(lines)
	if !wide {
		r.shorten(lines, widths)
	}
	if r.wrap && !wide {
		lines = wrapLast(lines, widths)
	}
	b.WriteString(table.Format(lines, widths, r.styled))
}

func (r Rows) styled(line, column int, cell string) string {
	switch name := r.Header[column]; {
	case line == 0:
		return r.colors.paint(text.Bold, strings.ToUpper(cell))
	case name == "state" || name == "active" || name == "healthy":
		return r.colors.state(cell)
	}
	return cell
}

// shorten cuts cells of the columns in r.cut, widest column first, until the lines fit. It updates their widths.
func (r Rows) shorten(lines [][]string, widths []int) {
	total, uncut := 0, slices.Clone(widths)
	for _, w := range widths {
		total += w + 2
	}
	for total -= 2; total > tableWidth; total-- {
		widest := -1
		for i, w := range widths {
			if slices.Contains(r.cut, lines[0][i]) && w > len(lines[0][i]) && (widest < 0 || w > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			copy(widths, uncut) // they can't fit
			return
		}
		widths[widest]--
	}
	for _, line := range lines[1:] {
		for i := range line {
			if table.Width(line[i]) > widths[i] {
				line[i] = text.Snip(line[i], widths[i], "…")
			}
		}
	}
}

// wrapLast moves the words that don't fit in the last column to further lines.
func wrapLast(lines [][]string, widths []int) (wrapped [][]string) {
	const narrowest = 30
	last, room := len(widths)-1, tableWidth
	for _, w := range widths[:last] {
		room -= w + 2
	}
	for _, line := range lines {
		for part := range strings.SplitSeq(text.WrapSoft(line[last], max(room, narrowest)), "\n") {
			line[last] = strings.TrimSpace(part)
			wrapped, line = append(wrapped, line), make([]string, len(line))
		}
	}
	return wrapped
}

// FirstLine returns the first line of a text, without the line break.
func FirstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// Age returns how long ago t was, such as 5m, or "-" for the zero time.
func Age(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	d := time.Since(t)
	switch {
	case d < 2*time.Minute:
		return strconv.Itoa(max(0, int(d.Seconds()))) + "s"
	case d < 2*time.Hour:
		return strconv.Itoa(int(d.Minutes())) + "m"
	case d < 48*time.Hour:
		return strconv.Itoa(int(d.Hours())) + "h"
	}
	return strconv.Itoa(int(d.Hours()/24)) + "d"
}
