package jobproto

const (
	// OrderedLabel, with the value "true", marks a default executor whose task groups can have AfterLabel. Such an executor needs no disk,
	// and its tasks can have DOCKER containers, like tasks outside a group. Masters refuse the label if the agent would ignore the order.
	OrderedLabel = "mezzo.ordered"
	// AfterLabel, on a group's first task, names an earlier task of the same executor. The group starts when that task
	// finishes successfully, and is killed if that task ends in any other way.
	AfterLabel = "mezzo.after"
)
