package sim

// Coverage counts what has happened in one or more runs. Keys are, for example, "effect master SendAgent",
// "event agent MasterMessage", "fault agent killed", "timer master ping" and "state TASK_RUNNING" for a state
// that a framework was told.
type Coverage map[string]int

// Add adds the counts of another run.
func (c Coverage) Add(o Coverage) {
	for k, n := range o {
		c[k] += n
	}
}

func (c Coverage) hit(kind, what string) { c[kind+" "+what]++ }
