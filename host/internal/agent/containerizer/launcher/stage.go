package launcher

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
)

// stage is one part of a launch. To add one, write it in a file of its own and list it in stages.
type stage struct {
	name string // for traces
	// prepare does the stage's work and adds to the plan what the container needs because of it. If it makes anything
	// outside the sandbox, it writes that into the container's record and saves the record first, so that cleanUp
	// finds it even if the agent dies halfway.
	prepare func(ctx context.Context, c *container, plan *merged) error
	// cleanUp removes what prepare made. It's called once the container's processes have ended, also if prepare failed
	// or never ran, and again after a restart if it didn't finish. It's nil if there is nothing to remove.
	cleanUp func(c *container) error
	// unnoticed says that a container's end is reported without waiting for cleanUp.
	unnoticed bool
	// recover starts to find what an earlier agent left behind. It's called once, when all recovered containers are
	// known, and doesn't wait. It's nil if there is nothing to find.
	recover func()
}

// stages returns the stages in the order in which they prepare a container. They clean up in reverse.
func (l *Launcher) stages() []stage {
	return []stage{
		{name: "prepare sandbox", prepare: l.prepareSandbox},
		{name: "await parent", prepare: admit},
		{name: "get tokens", prepare: l.getTokens},
		{name: "resolve secrets", prepare: l.resolveSecrets},
		{name: "find view", prepare: l.findView}, // the cleanUp of "prepare isolators" disconnects it
		{name: "fetch", prepare: l.fetch},
		{name: "decorate", prepare: l.decorate, cleanUp: l.announceEnd},
		{name: "prepare loggers", prepare: l.prepareLoggers, cleanUp: l.shippers.end, recover: l.recoverLoggers},
		{name: "prepare temporary folder", prepare: l.prepareTemporary, cleanUp: l.removeTemporary},
		{name: "pull only", prepare: l.pullOnly}, // the next stage cleans up after it
		{name: "prepare image", prepare: l.prepareImage, cleanUp: l.releaseImages, unnoticed: true},
		{name: "find uncovered paths", prepare: l.findUncovered},
		{name: "find user", prepare: l.findUser},
		{name: "prepare image volumes", prepare: l.prepareImageVolumes}, // prepareImage's cleanUp removes them, too
		{name: "prepare volumes", prepare: l.prepareVolumes, cleanUp: l.releaseVolumes, recover: l.recoverVolumes},
		{name: "refresh tokens", prepare: l.getTokens},
		{name: "fix size", prepare: fixSize},
		{name: "prepare persistent volumes", prepare: l.preparePersistent},
		{name: "prepare isolators", prepare: l.prepareIsolators, cleanUp: l.cleanUpIsolators, recover: l.recoverIsolators},
		{name: "prepare devices", prepare: l.prepareDevices},
		{name: "prepare nesting", prepare: l.prepareNesting},
		{name: "prepare hosts", prepare: l.prepareHosts},
		{name: "name token files", prepare: nameTokenFiles},
		{name: "prepare socket", prepare: prepareSocket},
	}
}

// stagesOf returns a container's stages. A debug container finds nearly everything in its parent.
func (l *Launcher) stagesOf(c *container) []stage {
	if c.record.Debug {
		return []stage{
			{name: "await parent", prepare: admit}, {name: "resolve secrets", prepare: l.resolveSecrets},
		}
	}
	return l.stages()
}

// cleanUp runs every stage's cleanUp, even if one of them fails. It calls report once the container's end can be reported.
func (l *Launcher) cleanUp(c *container, report func()) error {
	report = sync.OnceFunc(report)
	errs := removeJunctions(c.record.Job.Junctions) // before the volumes that they lead to
	// The runtime goes first, because it ends the processes. If it has seen them end, it only has files left, and the report needn't wait.
	runtimeLast := c.vacated && c.parent == nil && l.config.Namespaces
	if !runtimeLast {
		errs = errors.Join(errs, l.cleanUpRuntime(c))
	}
	for _, s := range slices.Backward(l.stagesOf(c)) {
		if s.unnoticed {
			report()
		}
		if s.cleanUp != nil {
			errs = errors.Join(errs, s.cleanUp(c))
		}
	}
	report()
	if runtimeLast {
		errs = errors.Join(errs, l.cleanUpRuntime(c))
	}
	// Wait for calls that inSandbox has abandoned. Each keeps a thread blocked for as long as another container holds a folder's lock.
	done, err := c.placing.Take(l.ctx, "", 1)
	if err == nil {
		done()
	}
	return errors.Join(errs, err)
}

// removeJunctions removes links to folders, but nothing in those folders. What a task has put in their place may stay.
func removeJunctions(all []string) (errs error) {
	for _, path := range all {
		if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) && !errors.Is(err, os.ErrExist) {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}
