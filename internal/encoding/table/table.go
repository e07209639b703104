// Package table aligns the columns of the command line's tables. It pads the cells itself, so that 10,000 rows take little time.
package table

import (
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"
)

// maxColumn is the maximum width of a column. Longer cells overflow it. Otherwise, a name that is megabytes long would pad every row to
// that width.
const maxColumn = 300

// Width returns how many columns of a terminal a text without control characters takes.
func Width(s string) int {
	if !strings.ContainsFunc(s, func(r rune) bool { return r > '~' }) {
		return len(s)
	}
	return text.StringWidthWithoutEscSequences(s)
}

// Widths returns the width of each column.
func Widths(lines [][]string) (widths []int) {
	for _, line := range lines {
		for i, cell := range line {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], min(Width(cell), maxColumn))
		}
	}
	return widths
}

// Plain returns the lines with aligned columns.
func Plain(lines [][]string) string {
	return Format(lines, Widths(lines), func(_, _ int, cell string) string { return cell })
}

// Format is like Plain, with given widths. style may add colors to a cell.
func Format(lines [][]string, widths []int, style func(line, column int, cell string) string) string {
	var b strings.Builder
	for n, line := range lines {
		gap := 0
		for i, cell := range line {
			if cell != "" {
				b.WriteString(strings.Repeat(" ", gap))
				b.WriteString(style(n, i, cell))
				gap = 0
			}
			gap += max(0, widths[i]-Width(cell)) + 2
		}
		b.WriteString("\n")
	}
	return b.String()
}
