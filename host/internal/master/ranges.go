package master

import "github.com/mezzo-cluster/mezzo/sdk/resource"

// Each range of ports that a task takes can split a free range in two. That makes the agent's offers larger for every tenant, and slower
// to send and to read. So a principal's tasks and executors can have only so many ranges in the whole cluster. Adjacent ranges of different
// tasks count separately, because every other task could end.
//
// Reservations and offers split ranges, too; see reserved.go and fragment.go. They have their own limits, so that they can't stop launches:
// any agent can report reservations, and other tenants can split a principal's offers.

// rangeShare is how much of max_principal_memory allows one more range. It's about the size of a tiny task, so tasks with one range
// each hardly reach this limit before the one on memory.
const rangeShare = 1 << 10

// maxRanges returns how many ranges a principal's tasks and executors can have.
func (m *Master) maxRanges() int { return m.cfg.MaxPrincipalBytes / rangeShare }

func countRanges(r resource.Resources) (n int) {
	for x := range r.NonShared().All() {
		n += len(x.Ranges)
	}
	return n
}

// checkRanges returns an error if a launch would give a principal too many ranges.
func (m *Master) checkRanges(principal string, parts []resource.Resources) error {
	has, more := m.launched.ranges[principal], 0
	for _, r := range parts {
		more += countRanges(r)
	}
	if principal == "" || more == 0 || has+more <= m.maxRanges() { // without authentication, there are no other tenants
		return nil
	}
	return mesosErrorf("The tasks and executors of principal '%s' may have %d separate ranges of ports and other resources, but they have %d and "+
		"this launch has %d more: give each task consecutive ports, which count as one range (an operator can raise max_principal_memory)",
		principal, m.maxRanges(), has, more)
}
