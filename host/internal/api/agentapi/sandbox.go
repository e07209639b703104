package agentapi

import (
	"cmp"
	"context"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/fileapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/container/history"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// sandbox is the directory of an executor's container.
type sandbox struct {
	executor  *agent.Executor
	framework *agent.Framework
}

// virtual returns the virtual paths of a sandbox, which work in addition to the path of its directory.
func (s sandbox) virtual() []string {
	runs := "/frameworks/" + s.executor.Framework + "/executors/" + s.executor.ID + "/runs/"
	return []string{runs + "latest", runs + s.executor.Container}
}

// resolve returns the directory that a path within the sandbox is in, and the path within that. As in Mesos, the sandboxes of a
// group's tasks appear at tasks/TASK and containers/CONTAINER, although they are next to the executor's.
func (s sandbox) resolve(state *agent.State, p string) (directory, rest string) {
	x := s.executor
	kind, below, _ := strings.Cut(p, "/")
	name, below, _ := strings.Cut(below, "/")
	if kind != "tasks" && kind != "containers" {
		return x.Directory, p
	}
	for _, t := range slices.Backward(slices.Concat(state.KeptTasks(x), x.Completed, x.Terminated, x.Queued, x.Tasks)) {
		if t.Directory != "" && (kind == "tasks" && t.ID == name || kind == "containers" && t.Container == x.Container+"."+name) {
			return t.Directory, cmp.Or(below, ".")
		}
	}
	return x.Directory, p
}

// object returns the sandbox's executor as policies see it.
func (s sandbox) object(state *agent.State) (*auth.Executor, error) {
	info, err := s.framework.Message()
	if err != nil {
		return nil, err
	}
	return executorObject(state, auth.FrameworkOf(info), s.executor), nil
}

// sandboxes yields the sandboxes of all executors. If an executor has run several times, its latest sandbox comes
// first.
func sandboxes(s *agent.State) iter.Seq[sandbox] {
	return func(yield func(sandbox) bool) {
		of := func(f *agent.Framework) bool {
			for x := range f.Executors() {
				if !yield(sandbox{x, f}) {
					return false
				}
			}
			for i := len(f.Completed) - 1; i >= 0; i-- {
				if !yield(sandbox{f.Completed[i], f}) {
					return false
				}
			}
			return true
		}
		for f := range s.Frameworks() {
			if !of(f) {
				return
			}
		}
		completed := s.CompletedFrameworks()
		for i := len(completed) - 1; i >= 0; i-- {
			if !of(completed[i]) {
				return
			}
		}
	}
}

// candidates yields the sandboxes that a path can be in. Those of executors that the agent has forgotten come last.
func candidates(s *agent.State, p string) iter.Seq[sandbox] {
	return func(yield func(sandbox) bool) {
		for box := range sandboxes(s) {
			if !yield(box) {
				return
			}
		}
		framework, rest, _ := strings.Cut(strings.TrimPrefix(p, "/frameworks/"), "/executors/")
		executor, _, _ := strings.Cut(rest, "/")
		for f, x := range s.KeptExecutors(framework, executor) {
			if !yield(sandbox{x, f}) {
				return
			}
		}
	}
}

// errNoFile is the error for a path that can't be read. Paths outside of sandboxes have the same error.
var errNoFile = fileapi.ErrNoFile

// slashed returns a path with slashes, and one at its beginning: C:\work becomes /C:/work.
func slashed(p string) string {
	if p = filepath.ToSlash(p); !strings.HasPrefix(p, "/") {
		return "/" + p
	}
	return p
}

// find returns the sandbox that a path is in, and the path within the sandbox.
func find(s *agent.State, p string) (box sandbox, rest string, err error) {
	const longest = 8 << 10 // os.Root takes a hundred times a path's length in memory
	if len(p) > longest {
		return sandbox{}, "", errNoFile
	}
	p = slashed(p)
	if p != path.Clean(p) && p != path.Clean(p)+"/" {
		return sandbox{}, "", errNoFile
	}
	p = path.Clean(p)
	for box := range candidates(s, p) {
		for _, prefix := range append(box.virtual(), slashed(box.executor.Directory)) {
			if p == prefix {
				return box, ".", nil
			}
			if rest, ok := strings.CutPrefix(p, prefix+"/"); ok {
				return box, rest, nil
			}
		}
	}
	return sandbox{}, "", errNoFile
}

// open opens the file with the given path if the caller may read the sandbox. Links can't lead out of the sandbox. The
// caller must close the file.
func (e *Endpoints) open(ctx context.Context, who auth.Principal, p string) (*os.File, fs.FileInfo, error) {
	audit.NameObject(ctx, "file "+auth.ID(p))
	if p == "/slave/log" {
		return e.About.OpenLog(ctx, who)
	}
	s, err := e.currentState()
	if err != nil {
		return nil, nil, err
	}
	box, rest, err := find(s, p)
	if err != nil {
		return nil, nil, err
	}
	var output string
	directory, inside := e.launchedSandbox(box.executor, rest)
	if directory == "" { // the output of a container that a client has launched isn't a task's
		directory, inside = box.resolve(s, rest)
		output = outputIn(inside)
	}
	if err := e.mayRead(ctx, who, s, box, output); err != nil {
		return nil, nil, err
	}
	if history.IsFile(inside) {
		return nil, nil, errNoFile
	}
	return openIn(directory, inside)
}

// outputIn returns "stdout" or "stderr" if a file in a task's sandbox holds that output, or a rotated part of it. Otherwise, it returns "".
func outputIn(file string) string {
	name, age, _ := strings.Cut(file, ".")
	if name != "stdout" && name != "stderr" || strings.Trim(age, "0123456789") != "" {
		return ""
	}
	return name
}

// openIn opens a file in a sandbox if the sandbox's owner may read it.
func openIn(directory, inside string) (*os.File, fs.FileInfo, error) {
	root, err := os.OpenRoot(directory)
	if err != nil {
		return nil, nil, errNoFile
	}
	defer func() { _ = root.Close() }()
	f, info, err := openRegular(root, inside)
	if err != nil {
		return nil, nil, err
	}
	if top, err := root.Stat("."); err != nil || !plainfile.OwnerMayRead(top, info) {
		_ = f.Close()
		return nil, nil, errNoFile
	}
	return f, info, nil
}

// openRegular opens a regular file or a directory within root. It refuses anything else, such as a pipe, which could
// block.
func openRegular(root *os.Root, name string) (*os.File, fs.FileInfo, error) {
	f, err := plainfile.OpenIn(root, name)
	if err != nil {
		return nil, nil, errNoFile
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() && !info.IsDir() {
		_ = f.Close()
		return nil, nil, errNoFile
	}
	return f, info, nil
}

// mayRead returns an error if the caller may not read a sandbox. If the caller may not even see the executor, the error
// is the same as for a missing file. output is the value of auth.Executor.Output.
func (e *Endpoints) mayRead(ctx context.Context, who auth.Principal, s *agent.State, box sandbox, output string) error {
	v, err := e.Control.View(ctx, who, authorizer.AccessSandbox)
	if err != nil || v.All() {
		return err
	}
	object, err := box.object(s)
	if err != nil {
		return err
	}
	object.Output = output
	if v.Allows(ctx, object) || v.Err() != nil {
		return v.Err()
	}
	for action, object := range map[authorizer.Action]auth.Object{
		authorizer.ViewFramework: object.Framework, authorizer.ViewExecutor: object,
	} {
		if seen, err := e.Control.Sees(ctx, who, action, object); !seen {
			if err == nil {
				audit.Refuse(ctx, e.Control.Deny(who, action, "").Error())
			}
			return cmp.Or(err, errNoFile)
		}
	}
	// A view doesn't say who refused, or why.
	_, err = e.Control.Check(ctx, who, authorizer.AccessSandbox, object)
	return cmp.Or[error](err, e.Control.Deny(who, authorizer.AccessSandbox, ""))
}
