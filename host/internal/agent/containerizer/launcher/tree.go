package launcher

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// errOlder is about a container whose record has no heritage.
var errOlder = errors.New("an older release of mezzo started the container: restart its task")

// nest gives a new container its parent, if it has one. The caller holds l.mu.
func (l *Launcher) nest(c *container) error {
	if c.spec.Parent == "" && !c.spec.Debug {
		return nil
	}
	parent := l.containers[c.spec.Parent]
	if parent == nil {
		return containerizer.ErrUnknownContainer
	}
	if parent.reached(ended) {
		return errors.Join(parent.failureForChildren(), containerizer.ErrUnknownContainer)
	}
	depth := 1
	for above := parent; above != nil; above = above.parent {
		depth++
		theirs := above.recorded().Heritage.Sandbox
		if !c.spec.Debug && theirs != "" && within(c.spec.Sandbox, theirs) {
			return fmt.Errorf("its sandbox is inside that of container %q", above.id)
		}
	}
	if depth > containerizer.MaxDepth || parent.root().descendants() >= containerizer.MaxNested {
		return fmt.Errorf("%w: the limit is %d nested containers and %d levels", containerizer.ErrTooMany, containerizer.MaxNested, containerizer.MaxDepth)
	}
	parent.addChild(c)
	return nil
}

// rebuildTrees gives recovered containers their parents, and kills those that have lost theirs. The caller holds l.mu.
func (l *Launcher) rebuildTrees(found []*container) {
	for _, c := range found {
		if parent := l.containers[c.record.Parent]; parent != nil {
			parent.addChild(c)
		} else if c.record.Parent != "" {
			c.kill()
		}
	}
}

func (c *container) addChild(child *container) {
	if c.children == nil {
		c.children = map[*container]bool{}
	}
	c.children[child], child.parent = true, c
}

func (c *container) descendants() (n int) {
	for child := range c.children {
		n += 1 + child.descendants()
	}
	return n
}

func (c *container) root() *container {
	for c.parent != nil {
		c = c.parent
	}
	return c
}

// awaitStart returns when the container has started, or why it hasn't. It may have ended since.
func (c *container) awaitStart(ctx context.Context) error {
	select {
	case <-c.launched:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// awaitParent waits until the container's parent has started, and returns an error if it failed to. It returns nil early if the channel is closed.
func (c *container) awaitParent(enough <-chan struct{}) error {
	if c.parent == nil {
		return nil
	}
	c.wait("its parent, to start")
	select {
	case <-enough:
		return nil
	case <-c.parent.launched:
		return c.parent.failureForChildren()
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
}

// failureForChildren returns why the container didn't start, as its children report it, or nil.
func (c *container) failureForChildren() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		return nil
	}
	return fmt.Errorf("start the parent container: %w", c.failure)
}

// admit waits until the container's parent is isolated, and returns an error if the parent can't host it. The later stages run while the
// parent's first process is still setting itself up.
func admit(_ context.Context, c *container, _ *merged) error {
	if c.parent == nil {
		return nil
	}
	if err := c.awaitParent(c.parent.isolated); err != nil {
		return err
	}
	switch r := c.parent.recorded(); {
	case r.Debug:
		return errors.New("a debug container can't have nested containers")
	case r.Heritage.Idle && c.record.Debug: // it would have the machine's files, even if all tasks have images
		return errors.New("no command can be run in the container of a task group itself: use that of one of its tasks")
	case r.Launcher != "" && !c.parent.runBy().takes(c):
		return fmt.Errorf("isolator %q has started the parent container, so no other command can be run in it", r.Launcher)
	case r.Heritage.Sandbox == "":
		return fmt.Errorf("enter the parent: %w", errOlder)
	}
	return nil
}

func (l *Launcher) childrenOf(c *container) []*container {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(c.children))
}

// endChildren kills the children of a container that has ended, and waits until their ends have been emitted.
func (l *Launcher) endChildren(c *container) {
	children, failure := l.childrenOf(c), c.failureForChildren()
	for _, child := range children {
		if failure == nil || errors.Is(failure, errUnstarted) {
			child.kill()
		} else {
			child.cancel(failure) // it has no process yet, but may be busy with a stage
		}
	}
	for _, child := range children {
		select {
		case <-child.told:
		case <-l.ctx.Done():
		}
	}
}

// leaveParent notes that a container's end has been emitted.
func (l *Launcher) leaveParent(c *container) {
	close(c.told)
	if c.parent != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(c.parent.children, c)
		c.parent.endedCPU = c.parent.endedCPU.plus(c.lastCPU)
	}
}

// takes reports whether a runtime can put a session or a nested container into one of its containers. Until it has been up, that's open.
func (i *isolatorState) takes(c *container) bool {
	if c.record.Debug {
		return onWindows || i.can(isolator.CanEnter) || !i.Launcher.Launches()
	}
	return i.can(isolator.CanNest) || !i.Launcher.Launches()
}
