//go:build unix

package launcher

import (
	"context"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// largePlan is the size of the text in a plan from which a principal makes only one plan at a time. Building and encoding a plan takes
// several times that much memory, which nobody is charged for.
const largePlan = 64 << 10

// takePlanTurn waits until the container's plan may be made, or refuses one that mezzo-init wouldn't accept. Call done when it has been sent.
func (l *Launcher) takePlanTurn(ctx context.Context, c *container, plan *merged) (done func(), err error) {
	switch size := plan.textSize(&c.spec); {
	case size > initproto.MaxPlan:
		return nil, fmt.Errorf("the command, its variables and its checks have %d bytes, and the limit is %d. Each check of type COMMAND "+
			"counts all variables again: put large values into files", size, initproto.MaxPlan)
	case size < largePlan:
		return func() {}, nil
	}
	defer c.wait("")
	c.wait("the principal's other launches")
	return l.planning.take(ctx, &c.spec, 1)
}

// textSize estimates the size of the commands and variables in a container's plan, in bytes.
func (m *merged) textSize(s *containerizer.Spec) int {
	shared := listSize(m.Env) + variablesSize(s.Command.Environment)
	if m.image != nil {
		shared += listSize(m.image.Env)
	}
	size := shared + len(s.Command.Value) + listSize(s.Command.Arguments)
	for _, p := range s.Probes {
		if runsCommand(p) {
			size += shared + variablesSize(p.Command.Environment) + len(p.Command.Value) + listSize(p.Command.Arguments)
		}
	}
	return size
}

// textOverhead is the memory for a string besides its text.
const textOverhead = 16

func listSize(list []string) (size int) {
	for _, text := range list {
		size += textOverhead + len(text)
	}
	return size
}

func variablesSize(all []containerizer.Variable) (size int) {
	for _, v := range all {
		size += textOverhead + len(v.Name) + len(v.Value)
	}
	return size
}
