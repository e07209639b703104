package jobproto

const (
	// OrderedLabel, with the value "true", marks a default executor whose groups can have AfterLabel. Its tasks can
	// have containers of type DOCKER, like tasks outside a group, and it needs no disk. Masters refuse the label on an
	// agent that would ignore the order.
	OrderedLabel = "mezzo.ordered"
	// AfterLabel, on a group's first task, names an earlier task of the same executor. The group starts when that task
	// finishes successfully, and is killed if that task ends in any other way.
	AfterLabel = "mezzo.after"
)
