package launcher

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/nss"
)

// nobody is the user and the group that own nothing, on all Linux systems.
const nobody = 65534

// prepareSandbox looks up the container's user, makes the sandbox for them, and opens stdout and stderr there.
func (l *Launcher) prepareSandbox(ctx context.Context, c *container, plan *merged) (err error) {
	if c.spec.Image != nil {
		plan.trust = c.spec.Trust
	}
	if err := l.config.checkTrust(&c.spec); err != nil {
		return err
	}
	if plan.firstID, err = l.firstID(&c.spec); err != nil {
		return err
	}
	if plan.owner, err = l.firstOwner(ctx, &c.spec, plan.firstID); err != nil {
		return err
	}
	path := c.spec.Sandbox
	if !filepath.IsAbs(path) {
		return fmt.Errorf("the sandbox %q is not an absolute path", path)
	}
	if err = makeSandbox(path, plan.owner); err == nil {
		err = l.config.closeSandboxes()
	}
	if err == nil {
		err = plan.openOutputs(path)
	}
	if err == nil && c.parent == nil {
		err = linkLatest(path)
	}
	if err != nil {
		return fmt.Errorf("make the sandbox: %w", err)
	}
	return nil
}

// openOutputs opens the command's output files, and closes any that were open.
func (m *merged) openOutputs(sandbox string) (err error) {
	m.closeOutput()
	if m.stdout, err = openOutput(filepath.Join(sandbox, "stdout"), m.owner); err == nil {
		m.stderr, err = openOutput(filepath.Join(sandbox, "stderr"), m.owner)
	}
	return err
}

// closeOutput closes the agent's copies of the command's output files.
func (m *merged) closeOutput() {
	_ = m.stdout.Close() // nothing was written through them, and closing nil is harmless
	_ = m.stderr.Close()
}

// resolve looks up the user that a command runs as. It returns nil if that's the agent's own user.
func (l *Launcher) resolve(ctx context.Context, name string) (*fetcher.Owner, error) {
	if name == "" || !l.config.SwitchUser {
		return nil, nil //nolint:nilnil // see above
	}
	u, err := nss.Lookup(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("user %q: %w", name, err)
	}
	uid, err := uidOf(u, name)
	if err != nil {
		return nil, err
	}
	if int(uid) == os.Geteuid() {
		return nil, nil //nolint:nilnil // see above
	}
	if os.Geteuid() != 0 {
		return nil, fmt.Errorf("user %q: the agent does not run as root, so it cannot run commands as others", name)
	}
	if l.config.Reserved != nil && l.config.Reserved(int(uid)) {
		return nil, fmt.Errorf("user %q: plugins of this agent run as that user, so tasks can't (let the plugins run as user = \"dynamic\")", name)
	}
	gid, err := number(u.Gid)
	if err != nil {
		return nil, fmt.Errorf("user %q: %w", name, err)
	}
	groups, err := nss.GroupIDs(ctx, u)
	if err != nil {
		return nil, fmt.Errorf("groups of user %q: %w", name, err)
	}
	owner := &fetcher.Owner{UID: uid, GID: gid}
	for _, g := range groups {
		id, err := number(g)
		if err != nil {
			return nil, fmt.Errorf("groups of user %q: %w", name, err)
		}
		owner.Groups = append(owner.Groups, id)
	}
	return owner, nil
}

// uidOf returns the user's id. Policies decide by user name, so it refuses other names for root.
func uidOf(u *user.User, name string) (uint32, error) {
	uid, err := number(u.Uid)
	switch {
	case err != nil:
		return 0, fmt.Errorf("user %q: %w", name, err)
	case uid == 0 && name != runas.Root:
		return 0, fmt.Errorf("user %q is another name for root: use the name root", name)
	}
	return uid, nil
}

func number(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 10, 32)
	return uint32(n), err
}

// makeSandbox makes the folder and gives it to its owner. The folder may exist already.
func makeSandbox(path string, owner *fetcher.Owner) error {
	const sandboxMode, parentMode = 0o750, 0o755
	err := os.Mkdir(path, sandboxMode)
	// Removing another sandbox also removes the empty folders above it, so they may vanish again before this one is made.
	for try := 0; errors.Is(err, os.ErrNotExist) && try < 100; try++ {
		if err = os.MkdirAll(filepath.Dir(path), parentMode); err == nil {
			err = os.Mkdir(path, sandboxMode)
		}
	}
	if err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	if owner == nil {
		return nil
	}
	return os.Lchown(path, int(owner.UID), int(owner.GID))
}

// closeSandboxes lets only root enter the folder of all sandboxes. Each container has its own folder mounted over it, but that isn't enough. When
// a container ends, the kernel detaches its mounts, and any process that still has one of its folders open can see what the mounts covered.
func (c *Config) closeSandboxes() error {
	if !c.Namespaces || c.Sandboxes == "" {
		return nil
	}
	if err := os.Chmod(c.Sandboxes, 0o700); !errors.Is(err, os.ErrNotExist) { //nolint:gosec // a folder
		return err
	}
	return nil
}

// openOutput opens a file for the command's output. The sandbox may already belong to its user, who may have put
// something else there: openOutput follows no link, and changes the owner only of a regular file with a single name.
func openOutput(path string, owner *fetcher.Owner) (*os.File, error) {
	f, err := openRegular(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND)
	if err != nil {
		return nil, err
	}
	if owner != nil {
		err = f.Chown(int(owner.UID), int(owner.GID))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
