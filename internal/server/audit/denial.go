package audit

import (
	"slices"
	"strings"
	"time"
)

// How many denials an Auditor remembers, in all and of one principal.
const (
	maxDenials     = 500
	maxDenialsEach = 20
)

// Denial is a change that policies have denied.
type Denial struct {
	At                                          time.Time
	Principal, Action, Object, Reason, Revision string
}

// Denials returns the recent denials whose callers were told the reason, the latest first.
func (a *Auditor) Denials() []Denial {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.denials)
}

func (a *Auditor) remember(e Entry) {
	d := Denial{time.Now(), e.Principal.Name, e.Action, strings.Clone(short(e.Object)), strings.Clone(short(e.Denied)), e.Revision}
	a.mu.Lock()
	defer a.mu.Unlock()
	own := 0
	a.denials = slices.DeleteFunc(slices.Insert(a.denials, 0, d), func(other Denial) bool {
		if other.Principal != d.Principal {
			return false
		}
		own++
		return own > maxDenialsEach
	})
	a.denials = a.denials[:min(len(a.denials), maxDenials)]
}
