//go:build unix

package initclient

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"strings"

	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func (l *Launch) makePlan() (err error) {
	r := l.Request
	command := *cmp.Or(r.Command, &isolator.Command{Path: r.Spec.Path, Args: r.Spec.Args, Env: r.Spec.Env})
	p := &initproto.Plan{Path: command.Path, Args: command.Args, Env: command.Env, Dir: r.Spec.Sandbox, Hostname: r.Plan.Hostname}
	l.Plan = p
	p.UID, p.GID, p.Groups = r.Confinement.UID, r.Confinement.GID, r.Confinement.GIDs
	p.SwitchUser = isOther(p.UID, p.GID, p.Groups)
	if !p.SwitchUser {
		p.UID, p.GID = 0, 0
	}
	if p.Streams, p.Idle = streams(r.Spec.Input, r.Spec.Terminal), r.Spec.Idle; !p.Idle {
		p.Rotation = initproto.Rotation(r.Rotation)
	}
	if l.Parent != nil {
		p.ParentDir = l.Parent.Heritage.Sandbox
	}
	if p.Capabilities, err = capabilities(r.Confinement.Capabilities, r.Confinement.NoRoot); err != nil {
		return err
	}
	complete := (*Launch).checkPlain
	if system := l.runtime.System; system != nil {
		complete = system.Complete
	}
	for _, step := range []func(*Launch) error{(*Launch).addRlimits, (*Launch).addCgroups, complete, (*Launch).addHooks, (*Launch).addChecks, (*Launch).addNote} {
		if err := step(l); err != nil {
			return err
		}
	}
	return nil
}

func isOther(uid, gid uint32, groups []uint32) bool {
	return int(uid) != os.Geteuid() || int(gid) != os.Getegid() || len(groups) > 0
}

func streams(input bool, t *isolator.Terminal) initproto.Streams {
	if t != nil {
		return initproto.Streams{Terminal: true, Rows: t.Rows, Columns: t.Columns}
	}
	return initproto.Streams{Stdin: input}
}

func capabilities(c *isolator.Capabilities, noRoot bool) (*initproto.Capabilities, error) {
	if c == nil {
		return nil, nil //nolint:nilnil // nil means that the command gets its user's default capabilities
	}
	out := &initproto.Capabilities{NoRoot: noRoot}
	for bits, names := range map[*uint64][]string{
		&out.Bounding: c.Bounding, &out.Effective: c.Effective, &out.Inheritable: c.Inheritable, &out.Permitted: c.Permitted, &out.Ambient: c.Ambient,
	} {
		var err error
		if *bits, err = kernel.CapabilityBits(names); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (l *Launch) checkPlain() error {
	const needs = "needs an agent with namespaces: Linux, as root, with the linux launcher"
	switch p := &l.Request.Plan; {
	case len(p.RootFS) > 0:
		return errors.New("a root filesystem " + needs)
	case len(p.Namespaces) > 0:
		return fmt.Errorf("a %s namespace %s", p.Namespaces[0].Type, needs)
	case len(p.Mounts) > 0 && goruntime.GOOS != "linux":
		return fmt.Errorf("the mount at %s needs Linux", p.Mounts[0].Destination)
	}
	return nil
}

func (l *Launch) addRlimits() error {
	for _, limit := range l.Request.Plan.Rlimits {
		n, ok := kernel.RlimitNumber(limit.Type)
		if !ok {
			return fmt.Errorf("this system doesn't support the limit %q", limit.Type)
		}
		if limit.Soft > limit.Hard {
			return fmt.Errorf("limit %s: the soft value is higher than the hard value", limit.Type)
		}
		if err := proc.CheckRlimit(n, limit.Hard); err != nil {
			return err
		}
		l.Plan.Rlimits = append(l.Plan.Rlimits, initproto.Rlimit{Resource: uint32(n), Soft: limit.Soft, Hard: limit.Hard}) //nolint:gosec // a small number
	}
	return nil
}

// addCgroups separates the cgroups by version. A process is started directly in its v2 cgroup, but joins v1 cgroups by itself.
func (l *Launch) addCgroups() error {
	for _, folder := range l.Request.Plan.CgroupPaths {
		switch unified, err := proc.IsUnified(folder); {
		case err != nil:
			return fmt.Errorf("cgroup %s: %w", folder, err)
		case unified:
			l.Cgroup = folder
		default:
			l.Plan.JoinFiles = append(l.Plan.JoinFiles, folder+"/tasks")
		}
	}
	return nil
}

// addChecks adds the check commands to the plan, for the container's own mezzo-init to run. Each check gets a full copy of the environment.
func (l *Launch) addChecks() error {
	p := l.Plan
	shared := textSize(p.Env)
	size := shared + textSize(p.Args)
	for _, c := range l.Request.Checks {
		if len(c.Args) > 0 {
			size += shared + textSize(c.Env) + textSize(c.Args)
		}
	}
	if size > initproto.MaxPlan {
		return fmt.Errorf("the command, its variables and its checks have %d bytes, and the limit is %d. Each check of type COMMAND "+
			"counts all variables again: put large values into files", size, initproto.MaxPlan)
	}
	for i := 0; i < len(l.Request.Checks) && !l.Guest; i++ {
		var probe initproto.Hook
		if c := l.Request.Checks[i]; len(c.Args) > 0 {
			probe = initproto.Hook{Path: c.Path, Args: c.Args, Env: withVariables(p.Env, c.Env)}
		}
		p.Probes = append(p.Probes, probe)
	}
	return nil
}

func textSize(list []string) (size int) {
	const overhead = 16
	for _, text := range list {
		size += overhead + len(text)
	}
	return size
}

// withVariables merges two lists of environment variables. If a name appears twice, the later value wins.
func withVariables(env, more []string) []string {
	all, places := make([]string, 0, len(env)+len(more)), map[string]int{}
	for _, v := range slices.Concat(env, more) {
		name, _, _ := strings.Cut(v, "=")
		if i, found := places[name]; found {
			all[i] = v
		} else {
			places[name], all = len(all), append(all, v)
		}
	}
	return all
}

func (l *Launch) addNote() (err error) {
	p := l.Plan
	n := Note{
		Dir: p.Dir, SwitchUser: p.SwitchUser, UID: p.UID, GID: p.GID, Groups: p.Groups, Rlimits: p.Rlimits, Capabilities: p.Capabilities,
		NoNewPrivs: p.NoNewPrivs, Seccomp: []byte(p.Seccomp), Users: p.Users, TasksFiles: p.JoinFiles, Unified: l.Cgroup,
		NoUserNamespaces: p.NoUserNamespaces, Memo: l.Request.Memo,
	}
	if p.Root != nil {
		n.OwnRoot, n.Dir = true, p.Root.Dir
	}
	var checks []isolator.Command
	if l.Guest { // a guest has no mezzo-init in its own namespaces, so save its checks for checkGuest to run
		checks = l.Request.Checks
	}
	p.Note, err = n.Encode(p.Env, checks)
	return err
}

// addHooks adds the isolators' hooks to the plan. If there are any, it also creates the container's OCI bundle: a
// folder with the file config.json, where hooks look up the path of the root filesystem.
func (l *Launch) addHooks() error {
	p := l.Plan
	if len(l.Request.Plan.Hooks) == 0 {
		return nil
	}
	root := "/"
	if p.Root != nil {
		root = p.Root.At
	}
	config, err := json.Marshal(specs.Spec{Version: specs.Version, Root: &specs.Root{Path: root}, Hostname: p.Hostname})
	if err = cmp.Or(err, os.MkdirAll(l.bundle(), 0o700)); err == nil {
		err = os.WriteFile(filepath.Join(l.bundle(), "config.json"), config, 0o600)
	}
	if err != nil {
		return fmt.Errorf("create the bundle for hooks: %w", err)
	}
	p.Prestart = l.hooks(isolator.CreateContainer, specs.StateCreating)
	if start := l.hooks(isolator.StartContainer, specs.StateCreated); p.Root != nil {
		p.Root.Start = start
	} else {
		p.Prestart = append(p.Prestart, start...)
	}
	return nil
}

// hooks returns the hooks of one type. Each hook gets an OCI container state with the given status.
func (l *Launch) hooks(when isolator.HookType, status specs.ContainerState) (out []initproto.Hook) {
	state, _ := json.Marshal(specs.State{Version: specs.Version, ID: l.ID, Status: status, Bundle: l.bundle()}) // can't fail: only strings
	for _, h := range l.Request.Plan.Hooks {
		if h.Type == when {
			out = append(out, initproto.Hook{Path: h.Path, Args: h.Args, Env: h.Env, State: string(state)})
		}
	}
	return out
}
