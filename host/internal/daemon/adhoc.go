package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/adhoc"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// recoverLaunched recovers the containers that clients have launched. It returns the others, which are the state machine's.
func (a *agentDaemon) recoverLaunched(ctx context.Context, found []containerizer.Recovered) (others []containerizer.Recovered) {
	a.launched, others = adhoc.Recover(ctx, adhoc.Config{
		Containerizer: a.containers, Store: a.runs.Launched(), Budget: a.quota, Log: a.Log,
		GCDelay: func() time.Duration { return a.loop.State().GCDelay },
		Folder:  filepath.Join(a.conf.WorkDir, agent.SandboxFolder, "containers"), // where tasks can't see it
	}, a.contents.Launched, found)
	return others
}

// cleanupPatience is how long an agent that leaves waits for isolators to clean up. One of them may be down.
const cleanupPatience = 10 * time.Second

// endLaunched destroys the containers that clients have launched, when the agent leaves the cluster.
func (a *agentDaemon) endLaunched(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.conf.LaunchTimeout)
	defer cancel()
	err := a.launched.Shutdown(ctx)
	// Isolators may still be cleaning up containers that had no task. The agent won't come back, so it has to wait for them now.
	if c, ok := a.containers.(*launcher.Launcher); ok {
		ctx, stop := context.WithTimeout(ctx, cleanupPatience)
		defer stop()
		c.AwaitCleanup(ctx)
	}
	return err
}

// Launched returns the containers that clients have launched, for the API.
func (a *agentDaemon) Launched() *adhoc.Table { return a.launched }

// Attacher returns the input and output of containers for the API.
func (a *agentDaemon) Attacher() containerizer.Attacher { return a.containers }

// Authenticates reports whether the agent or its master authenticates clients, and whether the agent knows that yet.
func (a *agentDaemon) Authenticates() (yes, known bool) {
	if a.conf.Authentication != nil {
		return true, true
	}
	w := a.welcome.Load()
	return w != nil && !w.GetAnonymousClients(), w != nil
}

// AllowsRoot reports whether the master lets tasks run as root, and whether the agent knows that yet.
func (a *agentDaemon) AllowsRoot() (yes, known bool) {
	w := a.welcome.Load()
	return w != nil && !w.GetNoRoot(), w != nil
}
