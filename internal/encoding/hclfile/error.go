package hclfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// Diagnostic is one error and its position.
type Diagnostic struct {
	File    string `json:"file"`
	Line    int    `json:"line"`   // from 1; 0 if the error is about the whole file
	Column  int    `json:"column"` // from 1, in characters
	Summary string `json:"summary"`
	Detail  string `json:"detail"`
	// Source is the source line. It is empty if the line has a secret.
	Source string `json:"source,omitempty"`
	// Width is the number of characters to underline, at least 1.
	Width int `json:"-"`
}

// Error is the list of all errors in a configuration.
type Error struct {
	diagnostics []Diagnostic
}

// Diagnostics returns the errors, sorted by position.
func (e *Error) Diagnostics() []Diagnostic { return e.diagnostics }

// Error returns all errors with their source lines.
func (e *Error) Error() string {
	var b strings.Builder
	for i, d := range e.diagnostics {
		if i > 0 {
			b.WriteString("\n\n")
		}
		d.write(&b)
	}
	return b.String()
}

// String returns the error with its source line.
func (d Diagnostic) String() string {
	var b strings.Builder
	d.write(&b)
	return b.String()
}

func (d Diagnostic) write(b *strings.Builder) {
	switch {
	case d.Line > 0:
		fmt.Fprintf(b, "%s:%d:%d: ", d.File, d.Line, d.Column)
	case d.File != "":
		fmt.Fprintf(b, "%s: ", d.File)
	}
	b.WriteString(d.Summary)
	if d.Detail != "" {
		b.WriteString(": " + d.Detail)
	}
	if d.Source == "" {
		return
	}
	number := fmt.Sprintf("%4d", d.Line)
	fmt.Fprintf(b, "\n%s | %s\n", number, d.Source)
	fmt.Fprintf(b, "%s | %s%s", strings.Repeat(" ", len(number)), indent(d.Source, d.Column), strings.Repeat("^", d.Width))
}

// indent returns white space as wide as the text before the column. Tabs stay tabs, so the mark below the line fits.
func indent(line string, column int) string {
	var b strings.Builder
	n := 1
	for _, r := range line {
		if n >= column {
			break
		}
		if r == '\t' {
			b.WriteByte('\t')
		} else {
			b.WriteByte(' ')
		}
		n++
	}
	return b.String()
}

// NewError returns the errors among the diagnostics, or nil if there are none. It leaves out source lines in a sensitive range.
func NewError(diags hcl.Diagnostics, sources map[string][]byte, sensitive ...hcl.Range) error {
	e := &Error{}
	for _, d := range diags {
		if d.Severity != hcl.DiagError {
			continue
		}
		out := Diagnostic{Width: 1}
		out.Summary, out.Detail = Explain(d)
		if d.Subject != nil {
			place(&out, *d.Subject, sources)
			for _, r := range sensitive {
				if r.Filename == d.Subject.Filename && r.Start.Line <= d.Subject.Start.Line && d.Subject.Start.Line <= r.End.Line {
					out.Source = ""
				}
			}
		}
		e.diagnostics = append(e.diagnostics, out)
	}
	if len(e.diagnostics) == 0 {
		return nil
	}
	slices.SortStableFunc(e.diagnostics, func(a, b Diagnostic) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	return e
}

// maxExcerpt is how much of a source line errors show, in bytes.
const maxExcerpt = 400

func place(d *Diagnostic, at hcl.Range, sources map[string][]byte) {
	d.File, d.Line, d.Column = at.Filename, at.Start.Line, at.Start.Column
	lines := strings.Split(string(sources[at.Filename]), "\n")
	if d.Line < 1 || d.Line > len(lines) {
		return
	}
	d.Source = strings.TrimRight(lines[d.Line-1], "\r")
	if len(d.Source) > maxExcerpt {
		d.Source = strings.ToValidUTF8(d.Source[:maxExcerpt], "")
	}
	switch {
	case at.End.Line == at.Start.Line:
		d.Width = max(1, at.End.Column-at.Start.Column)
	default:
		d.Width = max(1, len([]rune(d.Source))-d.Column+1)
	}
	d.Width = min(d.Width, maxExcerpt)
}
