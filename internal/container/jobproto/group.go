package jobproto

const (
	// OrderedLabel, with the value "true", marks a default executor whose groups can have AfterLabel. As outside a group, its tasks can have
	// containers of type DOCKER, and it needs no disk. Masters refuse it on an agent that would ignore the order.
	OrderedLabel = "mezzo.ordered"
	// AfterLabel, on the first task of such a group, has the ID of an earlier task of the executor. The group starts when that task has
	// finished, and is killed if it ends in any other way.
	AfterLabel = "mezzo.after"
)
