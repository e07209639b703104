package job

const (
	// RecentEnded is how many of its latest ended instances every job keeps.
	RecentEnded = 10
	// MaxKeptIndexes is the largest count for which a batch job also keeps the last instance of every index.
	MaxKeptIndexes = 100
)

// LatestEnded returns the most recently ended instances, at most RecentEnded of them.
func (j *Job) LatestEnded() []*Instance { return j.Ended[max(0, len(j.Ended)-RecentEnded):] }
