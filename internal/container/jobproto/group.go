package jobproto

const (
	// OrderedLabel is "true" on a default executor whose task groups may use AfterLabel. Such an executor needs no disk, and its
	// tasks may have DOCKER containers, as standalone tasks can. Masters refuse the label if the agent would ignore the order.
	OrderedLabel = "mezzo.ordered"
	// AfterLabel, on a group's first task, names an earlier task of the same executor. The group starts when that task
	// finishes successfully, and is killed if that task ends in any other way.
	AfterLabel = "mezzo.after"
)
