package runas

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Label is the task label that says whether a task's image may choose the user, as in Docker. Mesos has no field for
// that. The default is "true" for containers of type DOCKER, and "false" for others.
const Label = "image_user"

// Trusts is a set of trust levels at which a task can run. A master asks its policy about each possible level, and sends the allowed
// levels to the agent. The agent removes the levels that its own policy denies, and uses the best remaining one.
type Trusts uint32

// OnlyAsUser is the set for a task whose image can't choose the user. As in Mesos, such a task runs as one of the machine's users.
const OnlyAsUser Trusts = 1 << containerizer.AsUser

// Has reports whether t is in the set.
func (s Trusts) Has(t containerizer.Trust) bool { return s&(1<<t) != 0 }

// All yields the members of the set.
func (s Trusts) All(yield func(containerizer.Trust) bool) {
	for _, t := range [...]containerizer.Trust{containerizer.AsUser, containerizer.AsRoot, containerizer.InNamespace} {
		if s.Has(t) && !yield(t) {
			return
		}
	}
}

// Without returns the trust levels that remain when t is denied. If the task names a user, denying AsUser also removes AsRoot.
func (s Trusts) Without(t containerizer.Trust, info *mesos.TaskInfo) Trusts {
	if t == containerizer.AsUser && Named(info) != "" {
		s &^= 1 << containerizer.AsRoot
	}
	return s &^ (1 << t)
}

// Best returns the trust level to run a task at. The first choice is AsRoot. If the task names a user, the next choice
// is AsUser. If it doesn't, the next choice is InNamespace, because most images don't work as the framework's user.
func (s Trusts) Best(info *mesos.TaskInfo) containerizer.Trust {
	switch {
	case s.Has(containerizer.AsRoot):
		return containerizer.AsRoot
	case s.Has(containerizer.InNamespace) && (Named(info) == "" || !s.Has(containerizer.AsUser)):
		return containerizer.InNamespace
	}
	return containerizer.AsUser
}

// Possible returns the trust levels at which a task could run. For a task in a group, info must include the group's
// executor. If the agent runs all tasks as one user, pass that user as the agent argument. Otherwise, pass "".
func Possible(info *mesos.TaskInfo, agent string) Trusts {
	c := info.GetContainer()
	if e := info.GetExecutor(); e.GetCommand() != nil {
		if info.GetCommand() != nil { // the task is in a group that a custom executor launches
			return OnlyAsUser
		}
		c = e.GetContainer()
	}
	docker := c.GetType() == mesos.ContainerInfo_DOCKER && c.GetDocker() != nil
	asked := label(info)
	if agent != "" || asked == "false" || !docker && (asked != "true" || c.GetMesos().GetImage() == nil) {
		return OnlyAsUser
	}
	return OnlyAsUser | 1<<containerizer.AsRoot | 1<<containerizer.InNamespace
}

// CheckLabel returns an error if a task's Label has an invalid value.
func CheckLabel(info *mesos.TaskInfo) error {
	if value := label(info); value != "" && value != "true" && value != "false" {
		return fmt.Errorf("the task's label %s must be true or false", Label)
	}
	return nil
}

// label returns the last value of Label. A custom executor's labels override its task's.
func label(info *mesos.TaskInfo) string {
	for _, labels := range [...]*mesos.Labels{info.GetExecutor().GetLabels(), info.GetLabels()} {
		for _, l := range slices.Backward(labels.GetLabels()) {
			if l.GetKey() == Label {
				return l.GetValue()
			}
		}
	}
	return ""
}

// Named returns the user that a task's command or executor names, or "".
func Named(info *mesos.TaskInfo) string {
	return cmp.Or(info.GetCommand().GetUser(), info.GetExecutor().GetCommand().GetUser())
}

// Choice is a container's trust level and the source of its user. The zero value ignores the image's user, as Mesos does.
type Choice struct {
	Trust containerizer.Trust
	// ImageUser is set if the image decides the user.
	ImageUser bool
}

// Choose returns the Choice for a task that runs at trust level t.
func Choose(t containerizer.Trust, info *mesos.TaskInfo) Choice {
	return Choice{Trust: t, ImageUser: t != containerizer.AsUser && Named(info) == ""}
}

// User returns the user that policies should see for the container. Pass it the result of [Task], which it normally
// returns unchanged. If the image decides the user, User returns root instead, because an image can choose any user.
func (c Choice) User(task string) string {
	if c.ImageUser {
		return Root
	}
	return task
}
