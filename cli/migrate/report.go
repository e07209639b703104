package migrate

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/mitchellh/go-wordwrap"
)

// Outcome is what becomes of a flag.
type Outcome string

// The outcomes. NoEquivalent is for libprocess and ZooKeeper.
const (
	Mistake      Outcome = "mistake"
	ToDo         Outcome = "to_do"
	NewLimit     Outcome = "new_limit"
	Changed      Outcome = "changed"
	Carried      Outcome = "carried"
	NoEquivalent Outcome = "no_equivalent"
)

var (
	outcomes = []Outcome{Mistake, ToDo, NewLimit, Changed, Carried, NoEquivalent}
	headings = map[Outcome]string{
		Mistake: "Mistakes", ToDo: "To do before you start", NewLimit: "New limits for tasks", Changed: "Changes",
		Carried: "Carries over", NoEquivalent: "No equivalent",
	}
)

// Item is one finding. It never quotes a flag that can contain secrets.
type Item struct {
	Outcome Outcome `json:"outcome"`
	Flag    string  `json:"flag"`
	// From is where the flag is set. It's empty if the item is about a default.
	From string `json:"from,omitempty"`
	Text string `json:"text"`
}

// Report has at least one item for each flag, the most urgent ones first.
type Report []Item

// String formats the report for people.
func (r Report) String() string {
	var b strings.Builder
	for i, item := range r {
		if i == 0 || item.Outcome != r[i-1].Outcome {
			fmt.Fprintf(&b, "\n%s\n", headings[item.Outcome])
		}
		name := item.Flag
		if item.Outcome == Mistake && item.From != "" {
			name = strings.TrimSpace(name + " (" + item.From + ")")
		}
		fmt.Fprintf(&b, "  %s\n", strings.ReplaceAll(wordwrap.WrapString(name+": "+item.Text, 94), "\n", "\n      "))
	}
	return strings.TrimPrefix(b.String(), "\n")
}

func (m *Migration) say(outcome Outcome, flag, format string, args ...any) {
	m.Report = append(m.Report, Item{outcome, flag, m.flags[flag].from, fmt.Sprintf(format, args...)})
}

// failed reports an error as a mistake, if there is one.
func (m *Migration) failed(flag, from string, err error) bool {
	if err != nil {
		m.Report = append(m.Report, Item{Mistake, flag, cmp.Or(from, m.flags[flag].from), err.Error()})
	}
	return err != nil
}
