package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// report collects the notes about a project.
type report struct {
	*sources
	notes []Note
}

func (r *report) add(kind Kind, at position, text string) {
	if n := (Note{Kind: kind, File: at.file, Line: at.line, Text: text}); !slices.Contains(r.notes, n) {
		r.notes = append(r.notes, n)
	}
}

// about adds a note that starts with what the key belongs to, such as `service "web"`.
func (r *report) about(kind Kind, k key, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if len(k) > 1 {
		text = fmt.Sprintf("%s %q: %s", k[0][:len(k[0])-1], k[1], text)
	}
	r.add(kind, r.find(k), text)
}

func (r *report) inform(k key, format string, args ...any) { r.about(Info, k, format, args...) }
func (r *report) warn(k key, format string, args ...any)   { r.about(Warning, k, format, args...) }
func (r *report) refuse(k key, format string, args ...any) { r.about(refusal, k, format, args...) }

func (r *report) refused() bool {
	return slices.ContainsFunc(r.notes, func(n Note) bool { return n.Kind == refusal })
}

// finish returns the notes in order, or an error that has all refusals.
func (r *report) finish() ([]Note, error) {
	slices.SortStableFunc(r.notes, func(a, b Note) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line)) })
	var refusals []error
	for _, n := range r.notes {
		if n.Kind == refusal {
			refusals = append(refusals, position{file: n.File, line: n.Line}.wrap(errors.New(n.Text)))
		}
	}
	return r.notes, errors.Join(refusals...)
}

func (p position) wrap(err error) error {
	if p.line == 0 {
		return fmt.Errorf("%s: %w", p.file, err)
	}
	return fmt.Errorf("%s:%d: %w", p.file, p.line, err)
}
