package work

// Loans tracks how much of each principal's memory a state machine has lent to its daemon for the principal's open requests. It also tells
// the daemon how much the state machine itself uses. Amounts are in bytes. The zero value is ready for use.
type Loans struct {
	lent       map[string]int
	unreported map[string]int // includes the loan
}

// reportStep is the granularity of reports. It's coarse so that most changes don't need one.
const reportStep = 1 << 20

// Set changes a principal's loan. It returns the difference, which the machine must charge to the principal.
func (l *Loans) Set(principal string, bytes int) (more int) {
	if l.lent == nil {
		l.lent = map[string]int{}
	}
	more = bytes - l.lent[principal]
	if l.lent[principal] = bytes; bytes == 0 {
		delete(l.lent, principal)
	}
	return more
}

// Note must be called whenever the memory that is charged to a principal changes.
func (l *Loans) Note(principal string, before, after int) {
	if before/reportStep == after/reportStep {
		return
	}
	if l.unreported == nil {
		l.unreported = map[string]int{}
	}
	l.unreported[principal] = after / reportStep * reportStep
}

// Report calls report with each principal's memory use, minus its loan, if it has changed since the last call.
func (l *Loans) Report(report func(principal string, bytes int)) {
	for principal, bytes := range l.unreported {
		report(principal, max(0, bytes-l.lent[principal]))
	}
	l.unreported = nil
}
