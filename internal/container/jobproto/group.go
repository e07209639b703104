package jobproto

const (
	// OrderedLabel, if "true" on a default executor, lets its task groups use AfterLabel. Such an executor needs no disk, and its
	// tasks may have DOCKER containers, as standalone tasks can. Masters reject the label if the agent doesn't support ordering.
	OrderedLabel = "mezzo.ordered"
	// AfterLabel, on a group's first task, names an earlier task of the same executor. The group starts when that task
	// finishes successfully, and is killed if that task ends in any other way.
	AfterLabel = "mezzo.after"
)
