package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// memo holds the facts about a container that the agent needs to run a session as a different user. The container's
// runtime stores the memo. Don't rename fields, because newer releases read old memos, including those of version 1.
type memo struct {
	User         string
	ImageUser    bool `json:",omitempty"` // User has yet to be looked up in the image; only in version 1
	Trust        containerizer.Trust
	Home         string // the default for HOME
	UID          uint32
	ExtraGroups  []uint32 // groups that isolators added
	Capabilities *capabilitySets
	NoNewPrivs   bool
	OwnRoot      bool
	Filtered     bool   // the container has a seccomp profile
	Seccomp      []byte `json:",omitempty"` // the seccomp profile; only in version 1
	Unconfined   bool   // the task asked for no seccomp profile

	NoUserNamespaces bool
}

func (m *merged) memo(s *containerizer.Spec, c *isolator.Confinement) memo {
	has, _ := setsOf(c.Capabilities) // can't fail: capabilitySets.named produced the names
	out := memo{
		User: s.User, Trust: m.trust, Home: m.defaultHome(s.Sandbox), ExtraGroups: m.AdditionalGIDs, Capabilities: has, NoNewPrivs: c.NoNewPrivileges,
		OwnRoot: len(m.RootFS) > 0, Filtered: c.Seccomp != "", Unconfined: s.Linux.Unconfined, NoUserNamespaces: c.NoUserNamespaces,
	}
	if m.owner != nil {
		out.UID = m.owner.UID
	}
	return out
}

// identity returns the user that an additional command in a running container runs as. A nil result means the container's
// own user. A command that runs as a different user is still limited to the capabilities that the container could have.
func (l *Launcher) identity(ctx context.Context, c *container, name string) (*isolator.Identity, error) {
	r, i := c.recorded(), c.runBy()
	enterer, ok := as[isolator.Enterer](i, isolator.CanEnter)
	if !ok || !l.config.SwitchUser || r.User != nil && cmp.Or(name, *r.User) == *r.User {
		return nil, nil //nolint:nilnil // nil means the container's own user
	}
	var n memo
	seen, err := enterer.Inspect(ctx, isolator.InspectRequest{Container: c.forIsolator(l.config.Instance, i)})
	if err == nil {
		err = json.Unmarshal(seen.Memo, &n)
	}
	if err != nil {
		return nil, i.explain(ctx, "inspect the container", err)
	}
	if name = cmp.Or(name, n.User); name == n.User && !n.ImageUser {
		return nil, nil //nolint:nilnil // nil means the container's own user
	}
	found, err := l.findVisitor(ctx, c, &n, seen, name)
	if err != nil {
		return nil, err
	}
	id := &isolator.Identity{
		UID: uint32(os.Geteuid()), GID: uint32(os.Getegid()), //nolint:gosec // IDs fit in 32 bits
		Home: cmp.Or(found.home, r.Heritage.Inside), FormerHome: n.Home, NoNewPrivileges: n.NoNewPrivs, NoUserNamespaces: n.NoUserNamespaces,
	}
	if found.ids != nil {
		id.UID, id.GID, id.GIDs = found.ids.UID, found.ids.GID, slices.Concat(found.ids.Groups, n.ExtraGroups)
	}
	if name == n.User || n.UID == 0 && id.UID == 0 {
		return id, nil
	}
	return id, l.restrict(id, &n)
}

// restrict sets the privileges of an additional command that runs as a different user than its container.
func (l *Launcher) restrict(id *isolator.Identity, n *memo) (err error) {
	id.NoNewPrivileges = n.NoNewPrivs || n.Trust == containerizer.AsUser // see misleadsPrograms
	id.NoUserNamespaces = n.NoUserNamespaces || id.UID != 0 && l.config.Namespaces && !n.Filtered && len(n.Seccomp) == 0 && !n.Unconfined
	if n.Capabilities == nil {
		return nil
	}
	has := capabilitySets{Bounding: n.Capabilities.Bounding &^ ptrace}
	if id.UID == 0 {
		if site := l.config.Privileges.Effective; site != nil {
			var allowed uint64
			allowed, err = kernel.CapabilityBits(site)
			has.Bounding &= allowed
		}
		has.Effective, has.Permitted = has.Bounding, has.Bounding
	}
	id.Capabilities = has.named()
	return err
}

// findVisitor resolves the user of an additional command in a container.
func (l *Launcher) findVisitor(ctx context.Context, c *container, n *memo, seen isolator.Inspection, name string) (account, error) {
	if n.OwnRoot {
		lists := userLists{users: seen.Passwd, groups: seen.Group}
		if seen.Unreadable != "" {
			lists.err = fmt.Errorf("read the container's users: %s", seen.Unreadable)
		}
		return l.findAccount(ctx, name, n.Trust, lists)
	}
	owner, err := l.resolve(ctx, name)
	if err != nil {
		return account{}, err
	}
	if owner == nil && n.UID != 0 {
		return account{}, errors.New("a command can't run as root in another user's container without an image, whose environment and volumes " +
			"would decide what root runs on the machine: leave out the user")
	}
	return account{owner, l.machineHome(ctx, c, owner)}, nil
}
