package jobproto

const (
	// OrderedLabel lets the task groups of a default executor use AfterLabel, if its value is "true". Such an executor also needs no disk,
	// and its tasks may have DOCKER containers, as standalone tasks can.
	OrderedLabel = "mezzo.ordered"
	// AfterLabel, on a group's first task, names an earlier task of the same executor. The group starts when that task
	// finishes successfully, and is killed if that task ends in any other way.
	AfterLabel = "mezzo.after"
)
