package launcher

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os/user"
	"slices"
	"strings"

	passwd "github.com/moby/sys/user"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/nss"
)

// maxGroups limits how many groups an image can give a user, because checkUnused looks up each group through NSS.
const maxGroups = 1000

// userLists are the files /etc/passwd and /etc/group of an image. A missing file is empty.
type userLists struct {
	users, groups []byte
	err           error // a read error; it only matters if the user must be looked up in these files
}

// account is a user in a container with an image.
type account struct {
	ids  *fetcher.Owner // nil means the agent's IDs
	home string         // empty if the image has no entry for the user
}

// lookUp resolves USER or USER:GROUP, by name or number, as Docker does. The last argument is the fallback GID for an unlisted UID.
func (lists userLists) lookUp(name string, otherwise int) (account, error) {
	if lists.err != nil {
		return account{}, lists.err
	}
	u, err := passwd.GetExecUser(name, &passwd.ExecUser{Gid: otherwise}, bytes.NewReader(lists.users), bytes.NewReader(lists.groups))
	if err != nil {
		return account{}, fmt.Errorf("look in the image: %w", err)
	}
	if u.Gid == sameAsUser {
		u.Gid = u.Uid
	}
	if len(u.Sgids) > maxGroups {
		return account{}, fmt.Errorf("it is in more than %d groups in the image's /etc/group", maxGroups)
	}
	var ids []uint32
	for _, id := range append([]int{u.Uid, u.Gid}, u.Sgids...) {
		if id < 0 || id > math.MaxInt32 {
			return account{}, fmt.Errorf("the image gives it the invalid ID %d", id)
		}
		ids = append(ids, uint32(id))
	}
	groups := slices.Compact(slices.Sorted(slices.Values(ids[1:])))
	return account{&fetcher.Owner{UID: ids[0], GID: ids[1], Groups: groups}, u.Home}, nil
}

// sameAsUser is a placeholder GID. lookUp replaces it with the user's UID.
const sameAsUser = math.MinInt32

// withHome returns an account with the given IDs, and the home folder that the image lists for the UID.
func (lists userLists) withHome(ids *fetcher.Owner) account {
	found, _ := lists.lookUp(fmt.Sprint(cmp.Or(ids, &fetcher.Owner{}).UID), 0) // if the image doesn't list the UID, home is empty
	return account{ids, found.home}
}

// findAccount resolves the user that a command runs as in a container with an image.
func (l *Launcher) findAccount(ctx context.Context, name string, trust containerizer.Trust, lists userLists) (account, error) {
	if !l.config.SwitchUser {
		return lists.withHome(nil), nil
	}
	if trust == containerizer.AsUser {
		return l.findUntrusted(ctx, name, lists)
	}
	found, err := lists.lookUp(name, 0)
	switch {
	case err == nil:
		found.home = cmp.Or(found.home, "/")
		return found, nil
	case name == "" || name == runas.Root: // root needs no entry in the image
		return account{&fetcher.Owner{Groups: []uint32{0}}, "/"}, nil
	case trust == containerizer.AsRoot:
		ids, here := l.resolve(ctx, name)
		if here == nil {
			return lists.withHome(ids), nil
		}
		if !isUnknownUser(here) {
			err = fmt.Errorf("%w; on this machine: %w", err, here)
		}
	}
	return account{}, fmt.Errorf("user %.100q: %w", name, err)
}

// findUntrusted resolves a user when the policies have approved only the user's name. If the machine has no such
// account, the IDs come from the image. Those IDs must be unused on the machine. Otherwise, the container could access
// another account's files through volumes, or through file descriptors that other tasks send it.
func (l *Launcher) findUntrusted(ctx context.Context, name string, lists userLists) (account, error) {
	ids, err := l.resolve(ctx, name)
	if !isUnknownUser(err) {
		return lists.withHome(ids), err
	}
	found, err := lists.lookUp(name, sameAsUser)
	if errors.Is(err, passwd.ErrNoPasswdEntries) {
		return account{}, fmt.Errorf("user %.100q is neither in the image nor on this machine", name)
	}
	if err != nil {
		return account{}, fmt.Errorf("user %.100q: %w", name, err)
	}
	if err := l.checkUnused(ctx, found.ids); err != nil {
		return account{}, fmt.Errorf("user %.100q is only in the image, which %w; make an account for the user here", name, err)
	}
	return found, nil
}

func isUnknownUser(err error) bool { return errors.As(err, new(user.UnknownUserError)) }

// localAccounts returns the names of the users and groups in the machine's files, by ID.
func localAccounts() (userNames, groupNames map[int]string, err error) {
	users, err1 := passwd.ParsePasswdFile("/etc/passwd")
	groups, err2 := passwd.ParseGroupFile("/etc/group")
	if err := errors.Join(err1, err2); err != nil {
		return nil, nil, err
	}
	userNames, groupNames = map[int]string{0: runas.Root}, map[int]string{0: runas.Root}
	for _, u := range slices.Backward(users) {
		userNames[u.Uid] = u.Name
	}
	for _, g := range slices.Backward(groups) {
		groupNames[g.Gid] = g.Name
	}
	return userNames, groupNames, nil
}

// addAccounts looks up the given IDs in NSS, and adds the results to the names map. With no IDs, it adds every entry that NSS lists.
func addAccounts(ctx context.Context, names map[int]string, from nss.Database, ids ...uint32) error {
	found, err := nss.Names(ctx, from, ids...)
	for id, name := range found {
		names[int(id)] = cmp.Or(names[int(id)], name)
	}
	return err
}

// checkUnused returns an error if the UID or one of the group IDs is already in use on the machine.
func (l *Launcher) checkUnused(ctx context.Context, ids *fetcher.Owner) error {
	userNames, groupNames, err := localAccounts()
	if err == nil {
		err = addAccounts(ctx, userNames, nss.Users, ids.UID)
	}
	if err == nil {
		err = addAccounts(ctx, groupNames, nss.Groups, ids.Groups...)
	}
	if err != nil {
		return fmt.Errorf("gives it IDs that can't be checked: %w", err)
	}
	if holder := l.holderOf(ids.UID, userNames); holder != "" {
		return fmt.Errorf("gives it the user ID %d of %s on this machine", ids.UID, holder)
	}
	for _, gid := range ids.Groups {
		if holder := l.holderOf(gid, groupNames); holder != "" {
			return fmt.Errorf("gives it the group ID %d of %s on this machine", gid, holder)
		}
	}
	return nil
}

func (l *Launcher) holderOf(id uint32, accounts map[int]string) string {
	const firstDynamic, lastDynamic = 60001, 65535 // systemd and plugins use these IDs without creating accounts
	first := l.config.Privileges.FirstID
	_, end := principalIDs(first)
	switch name, ok := accounts[int(id)]; {
	case ok:
		return cmp.Or(name, "an account")
	case id >= firstDynamic && id <= lastDynamic:
		return "a service"
	case first != 0 && id >= first && id < max(end, first+initproto.UserIDs): // tasks in user namespaces run with these IDs
		return "a user namespace"
	}
	return ""
}

// firstOwner returns the user who owns a new sandbox and fetches its files, or nil for the agent's own user. The
// fetcher can see the machine's files, so it must never run with IDs that an image has chosen.
func (l *Launcher) firstOwner(ctx context.Context, s *containerizer.Spec, firstID uint32) (*fetcher.Owner, error) {
	if s.Trust == containerizer.InNamespace {
		last := firstID + initproto.UserIDs - 1 // ID 65535 in the namespace; images don't use it, so it owns no team's files in host paths
		return &fetcher.Owner{UID: last, GID: last}, nil
	}
	owner, err := l.resolve(ctx, s.User)
	if (s.Image != nil || s.Idle) && (isUnknownUser(err) || err != nil && s.Trust == containerizer.AsRoot) {
		return &fetcher.Owner{UID: nobody, GID: nobody}, nil // the user may exist only in an image, possibly a nested container's
	}
	return owner, err
}

// checkTrust returns an error if this agent can't run the container in the mode that s.Trust specifies.
func (c *Config) checkTrust(s *containerizer.Spec) error {
	switch {
	case s.ImageUser && (s.Image == nil || s.Trust == containerizer.AsUser):
		return errors.New("the task can't run as its image's user: that needs an image, and a policy that allows it")
	case s.Trust == containerizer.AsUser, s.Trust == containerizer.AsRoot:
		return nil
	case s.Trust != containerizer.InNamespace:
		return fmt.Errorf("this agent doesn't know the way to run the task (%d): upgrade it", s.Trust)
	case s.Image == nil || s.Idle:
		return errors.New(onlyInNamespace + ", which needs an image and a command")
	case !c.Namespaces || c.Privileges.FirstID == 0:
		return errors.New(onlyInNamespace + ", which needs an agent that runs as root on Linux, with the linux launcher")
	}
	return nil
}

// findUser resolves the command's IDs and home folder once the image is ready, and chowns the sandbox to that user.
func (l *Launcher) findUser(ctx context.Context, c *container, plan *merged) error {
	s := &c.spec
	plan.volumeOwner = plan.owner
	switch {
	case onWindows, s.Idle:
		return nil
	case plan.image == nil:
		plan.home = l.machineHome(ctx, c, plan.owner)
		return nil
	case s.ImageUser:
		s.User = cmp.Or(plan.image.User, runas.Root)
	}
	found, err := l.findAccount(ctx, s.User, s.Trust, plan.imageUsers)
	if err == nil {
		err = l.addGroups(c, plan, found)
	}
	plan.imageUsers = userLists{}
	if err != nil {
		return err
	}
	former := cmp.Or(plan.owner, &fetcher.Owner{})
	plan.owner, plan.home = found.ids, found.home
	if found.ids != nil && found.ids.UID == 0 {
		plan.owner, plan.rootIDs = nil, found.ids
	}
	if s.Trust == containerizer.AsRoot {
		plan.volumeOwner = plan.owner
	} else if s.Trust == containerizer.InNamespace {
		plan.volumeOwner = &fetcher.Owner{UID: nobody, GID: nobody}
	}
	// An entrypoint may switch from root to any other user, so make the sandbox writable for all users. That's only
	// safe if root is the only user on the machine who can reach the sandbox.
	open := plan.owner == nil && s.Trust != containerizer.AsUser && onlyRootReaches(s.Sandbox)
	if err := giveSandbox(s.Sandbox, *former, *cmp.Or(found.ids, &fetcher.Owner{}), open); err != nil {
		return fmt.Errorf("give the sandbox to user %.100q: %w", s.User, err)
	}
	return nil
}

// addGroups adds the extra groups that a task with an image asks for. In AsUser mode, it ignores a non-root user's request,
// because the policies approved only the user's name. It doesn't fail the task, because some frameworks always ask for a group.
func (l *Launcher) addGroups(c *container, plan *merged, who account) error {
	s := &c.spec
	if s.Image == nil || len(s.Image.Groups) == 0 {
		return nil
	}
	if !l.config.SwitchUser || s.Trust == containerizer.AsUser && who.ids != nil && who.ids.UID != 0 {
		l.log(c).Warn("Docker parameter group-add ignored: the task's user keeps the groups that it has on this machine")
		return nil
	}
	ids, err := passwd.GetAdditionalGroups(s.Image.Groups, bytes.NewReader(plan.imageUsers.groups))
	if err != nil {
		return fmt.Errorf("group-add: look in the image: %w", cmp.Or(plan.imageUsers.err, err))
	}
	for _, id := range slices.Sorted(slices.Values(ids)) {
		if id < 0 || id > math.MaxInt32 || s.Trust == containerizer.InNamespace && id >= initproto.UserIDs {
			return fmt.Errorf("group-add: the container can't have the group ID %d", id)
		}
		plan.AdditionalGIDs = append(plan.AdditionalGIDs, uint32(id))
	}
	return nil
}

func withHome(env []string, home string) []string {
	if onWindows || slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, "HOME=") }) {
		return env
	}
	return append(env, "HOME="+home)
}
