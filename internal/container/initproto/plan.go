package initproto

import (
	"slices"
	"strconv"
)

const magic = "MZIP"

// AppendPlan appends the plan with its header.
func AppendPlan(dst []byte, p *Plan) []byte {
	start := len(dst)
	dst = append(slices.Grow(dst, p.room()), magic...)
	dst = append(dst, PlanVersion>>8, PlanVersion&0xff, 0, 0, 0, 0, 0, 0)
	dst = encode(dst, p, (*codec).plan)
	putUint32(dst[start+8:], uint32(len(dst)-start-HeaderLen)) //nolint:gosec // far below 4 GiB
	return dst
}

// room estimates the size of the encoded plan. Variables can have megabytes, and a buffer that grows step by step leaves four times as much garbage.
func (p *Plan) room() int {
	const perText, rest = 4, 2 << 10
	size := rest + len(p.Note) + len(p.Seccomp)
	for _, command := range append([]Hook{{Args: p.Args, Env: p.Env}}, p.Probes...) {
		for _, text := range slices.Concat(command.Args, command.Env) {
			size += perText + len(text)
		}
	}
	return size
}

func (c *codec) plan(p *Plan) {
	c.command(p)
	c.container(p)
}

// command has the fields about the command and its user.
func (c *codec) command(p *Plan) {
	c.str(&p.Path)
	c.strs(&p.Args)
	c.strs(&p.Env)
	c.str(&p.Dir)
	list(c, &p.Probes, c.hook)
	c.bool(&p.SwitchUser)
	c.uint32(&p.UID)
	c.uint32(&p.GID)
	list(c, &p.Groups, c.uint32)
}

// container has the fields about what the command runs in.
func (c *codec) container(p *Plan) {
	c.bool(&p.Namespaces)
	c.str(&p.Sandboxes)
	c.str(&p.Temporary)
	c.strs(&p.Kept)
	c.bool(&p.ReadOnlyMachine)
	c.strs(&p.Hidden)
	c.str(&p.Hostname)
	list(c, &p.Mounts, c.mount)
	list(c, &p.Rlimits, c.rlimit)
	optional(c, &p.Capabilities, c.capabilities)
	c.bool(&p.NoNewPrivs)
	c.str(&p.Seccomp)
	c.bool(&p.NoUserNamespaces)
	c.bool(&p.SharedPID)
	c.bool(&p.SharedIPC)
	c.uint(&p.ShmSize)
	c.strs(&p.JoinFiles)
	list(c, &p.JoinNamespaces, c.namespace)
	list(c, &p.Prestart, c.hook)
	list(c, &p.Volumes, c.mount)
	optional(c, &p.Root, c.root)
	optional(c, &p.Users, c.users)
	c.nesting(&p.Nesting)
	c.streams(&p.Streams)
}

func (c *codec) hook(h *Hook) {
	c.str(&h.Path)
	c.strs(&h.Args)
	c.strs(&h.Env)
	c.str(&h.State)
}

func (c *codec) mount(m *Mount) {
	c.str(&m.Source)
	c.str(&m.Target)
	c.str(&m.Type)
	c.str(&m.Data)
	c.uint(&m.Flags)
	c.bool(&m.Unmapped)
	c.bool(&m.Fill)
	c.uint32(&m.Mode)
	store(c, &m.Mode, m.Mode&0o777) // no setuid files
	list(c, &m.Owner, c.uint32)
	c.bool(&m.Sync)
}

func (c *codec) rlimit(l *Rlimit) {
	c.uint32(&l.Resource)
	c.uint(&l.Soft)
	c.uint(&l.Hard)
}

func (c *codec) capabilities(sets *Capabilities) {
	c.uint(&sets.Bounding)
	c.uint(&sets.Effective)
	c.uint(&sets.Inheritable)
	c.uint(&sets.Permitted)
	c.uint(&sets.Ambient)
	c.bool(&sets.NoRoot)
}

func (c *codec) namespace(n *Namespace) {
	c.str(&n.Path)
	c.uint(&n.Flag)
}

// ParseHeader reads a plan's header, and returns the length of the rest. It accepts only plans of version PlanVersion.
func ParseHeader(b []byte) (int, error) {
	if len(b) != HeaderLen || string(b[:4]) != magic {
		return 0, errMalformed
	}
	if v := int(b[4])<<8 | int(b[5]); v != PlanVersion {
		return 0, versionError(v)
	}
	n := uint32(b[8])<<24 | uint32(b[9])<<16 | uint32(b[10])<<8 | uint32(b[11])
	if n > MaxPlan {
		return 0, errMalformed
	}
	return int(n), nil
}

// ParsePlan reads a plan that follows its header.
func ParsePlan(b []byte) (*Plan, error) {
	c, p := codec{b: b, reading: true}, &Plan{}
	c.plan(p)
	if c.bad || len(c.b) != 0 {
		return nil, errMalformed
	}
	return p, nil
}

type versionError int

func (v versionError) Error() string {
	return "the plan has version " + strconv.Itoa(int(v)) + ", this mezzo-init understands version " + strconv.Itoa(PlanVersion)
}
