package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

type report struct {
	*sources
	notes []Note
}

func (r *report) add(kind Kind, at position, text string) {
	r.addAt(at, Note{Kind: kind, Text: text, topic: text})
}

func (r *report) addAt(at position, n Note) {
	n.File, n.Line = at.file, at.line
	if !slices.Contains(r.notes, n) {
		r.notes = append(r.notes, n)
	}
}

// about adds a note about a key. The text starts with what the key belongs to, such as `service "web"`.
func (r *report) about(kind Kind, k key, format string, args ...any) {
	n := Note{Kind: kind, Text: fmt.Sprintf(format, args...), topic: format}
	if len(k) > 1 {
		n.Text, n.subject = fmt.Sprintf("%s %q: %s", k[0][:len(k[0])-1], k[1], n.Text), k[1]
	}
	r.addAt(r.find(k), n)
}

func (r *report) inform(k key, format string, args ...any) { r.about(Info, k, format, args...) }
func (r *report) warn(k key, format string, args ...any)   { r.about(Warning, k, format, args...) }
func (r *report) refuse(k key, format string, args ...any) { r.about(refusal, k, format, args...) }

func (r *report) refused() bool {
	return slices.ContainsFunc(r.notes, func(n Note) bool { return n.Kind == refusal })
}

// finish returns the sorted notes, and an error that joins all refusals.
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

// Condense merges all notes on a topic into the first one. The merged note lists the other affected services, volumes or variables.
func Condense(all []Note) (short []Note) {
	others := map[string][]string{}
	for _, n := range all {
		subjects, seen := others[n.topic]
		switch {
		case !seen:
			short, others[n.topic] = append(short, n), nil
		case n.subject != "" && !slices.Contains(subjects, n.subject):
			others[n.topic] = append(subjects, n.subject)
		}
	}
	for i, n := range short {
		if subjects := others[n.topic]; len(subjects) > 0 {
			short[i].Text += " (likewise: " + display.List(subjects) + ")"
		}
	}
	return short
}

func (p position) wrap(err error) error {
	if p.line == 0 {
		return fmt.Errorf("%s: %w", p.file, err)
	}
	return fmt.Errorf("%s:%d: %w", p.file, p.line, err)
}
