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
	w := writer{dst}
	w.command(p)
	w.container(p)
	putUint32(w.b[start+8:], uint32(len(w.b)-start-HeaderLen)) //nolint:gosec // far below 4 GiB
	return w.b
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

// command appends the fields about the command and its user.
func (w *writer) command(p *Plan) {
	w.str(p.Path)
	w.strs(p.Args)
	w.strs(p.Env)
	w.str(p.Dir)
	w.hooks(p.Probes)
	w.bool(p.SwitchUser)
	w.uint(uint64(p.UID))
	w.uint(uint64(p.GID))
	w.numbers(p.Groups)
}

func (w *writer) numbers(list []uint32) {
	w.uint(uint64(len(list)))
	for _, n := range list {
		w.uint(uint64(n))
	}
}

func (r *reader) numbers() []uint32 {
	var list []uint32
	for range r.count() {
		list = append(list, r.uint32())
	}
	return list
}

// container appends the fields about what the command runs in.
func (w *writer) container(p *Plan) {
	w.bool(p.Namespaces)
	w.str(p.Sandboxes)
	w.str(p.Temporary)
	w.strs(p.Kept)
	w.bool(p.ReadOnlyMachine)
	w.strs(p.Hidden)
	w.str(p.Hostname)
	w.mounts(p.Mounts)
	w.uint(uint64(len(p.Rlimits)))
	for _, l := range p.Rlimits {
		w.uint(uint64(l.Resource))
		w.uint(l.Soft)
		w.uint(l.Hard)
	}
	w.capabilities(p.Capabilities)
	w.bool(p.NoNewPrivs)
	w.str(p.Seccomp)
	w.bool(p.NoUserNamespaces)
	w.bool(p.SharedPID)
	w.bool(p.SharedIPC)
	w.uint(p.ShmSize)
	w.strs(p.JoinFiles)
	w.uint(uint64(len(p.JoinNamespaces)))
	for _, n := range p.JoinNamespaces {
		w.str(n.Path)
		w.uint(n.Flag)
	}
	w.hooks(p.Prestart)
	w.mounts(p.Volumes)
	w.root(p.Root)
	w.users(p.Users)
	w.nesting(p.Nesting)
	w.streams(p.Streams)
}

func (w *writer) hooks(list []Hook) {
	w.uint(uint64(len(list)))
	for _, c := range list {
		w.str(c.Path)
		w.strs(c.Args)
		w.strs(c.Env)
		w.str(c.State)
	}
}

func (r *reader) hooks() []Hook {
	var list []Hook
	for range r.count() {
		list = append(list, Hook{Path: r.str(), Args: r.strs(), Env: r.strs(), State: r.str()})
	}
	return list
}

func (w *writer) mounts(mounts []Mount) {
	w.uint(uint64(len(mounts)))
	for _, m := range mounts {
		w.str(m.Source)
		w.str(m.Target)
		w.str(m.Type)
		w.str(m.Data)
		w.uint(m.Flags)
		w.bool(m.Unmapped)
		w.bool(m.Fill)
		w.uint(uint64(m.Mode))
		w.numbers(m.Owner)
		w.bool(m.Sync)
	}
}

func (r *reader) mounts() []Mount {
	var mounts []Mount
	for range r.count() {
		mounts = append(mounts, Mount{
			Source: r.str(), Target: r.str(), Type: r.str(), Data: r.str(), Flags: r.uint(), Unmapped: r.bool(), Fill: r.bool(), Mode: uint32(r.uint() & 0o777),
			Owner: r.numbers(), Sync: r.bool(),
		})
	}
	return mounts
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
	r := reader{b: b}
	p := &Plan{}
	p.Path = r.str()
	p.Args = r.strs()
	p.Env = r.strs()
	p.Dir = r.str()
	p.Probes = r.hooks()
	p.SwitchUser = r.bool()
	p.UID = r.uint32()
	p.GID = r.uint32()
	p.Groups = r.numbers()
	p.Namespaces = r.bool()
	p.Sandboxes = r.str()
	p.Temporary = r.str()
	p.Kept = r.strs()
	p.ReadOnlyMachine = r.bool()
	p.Hidden = r.strs()
	p.Hostname = r.str()
	p.Mounts = r.mounts()
	for range r.count() {
		p.Rlimits = append(p.Rlimits, Rlimit{Resource: r.uint32(), Soft: r.uint(), Hard: r.uint()})
	}
	p.Capabilities = r.capabilities()
	p.NoNewPrivs = r.bool()
	p.Seccomp = r.str()
	p.NoUserNamespaces = r.bool()
	p.SharedPID = r.bool()
	p.SharedIPC = r.bool()
	p.ShmSize = r.uint()
	p.JoinFiles = r.strs()
	for range r.count() {
		p.JoinNamespaces = append(p.JoinNamespaces, Namespace{Path: r.str(), Flag: r.uint()})
	}
	p.Prestart = r.hooks()
	p.Volumes = r.mounts()
	p.Root = r.root()
	p.Users = r.users()
	p.Nesting = r.nesting()
	p.Streams = r.streams()
	if r.bad || len(r.b) != 0 {
		return nil, errMalformed
	}
	return p, nil
}

type versionError int

func (v versionError) Error() string {
	return "the plan has version " + strconv.Itoa(int(v)) + ", this mezzo-init understands version " + strconv.Itoa(PlanVersion)
}
