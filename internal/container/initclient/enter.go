//go:build unix

package initclient

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/history"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Enter runs another command in a container; see isolator.Enterer. It starts a new mezzo-init that joins the
// container's namespaces but is invisible inside them. That way, no process in the container has to stay privileged.
// The new mezzo-init kills the command if the runtime exits.
func (r *Runtime) Enter(ctx context.Context, request isolator.EnterRequest, started func(pid int)) (_ isolator.ExitStatus, err error) {
	v := visit{request: request}
	defer v.closeFiles()
	for i, path := range []string{request.Stdin, request.Stdout, request.Stderr} {
		if path == "" {
			continue
		}
		if v.files[i], err = proc.Connect(path); err != nil {
			return isolator.ExitStatus{}, Final(fmt.Errorf("connect to the command's streams: %w", err))
		}
	}
	var typed *os.File // terminal input, which we forward: mezzo-init reads the stdin socket only if there's no terminal
	if request.Terminal != nil && v.files[0] != nil {
		typed, v.files[0] = v.files[0], nil
		defer closeFiles(typed)
		defer syscall.Shutdown(int(typed.Fd()), syscall.SHUT_RDWR) //nolint:errcheck // this only unblocks typeFrom's pending read
	}
	status, err := r.visit(ctx, &v, func(session *Container) {
		if started(session.Pid); typed != nil {
			go session.typeFrom(ctx, typed)
		}
	})
	return status, Final(err)
}

// Output runs a command in a container, without input. It returns the first 4 KiB of the command's combined stdout and stderr.
func (r *Runtime) Output(ctx context.Context, c isolator.Container, as *isolator.Identity, command isolator.Command) (string, error) {
	const most = 4 << 10
	ours, theirs, err := proc.SocketPair()
	if err != nil {
		return "", err
	}
	defer closeFiles(ours)
	v := visit{request: isolator.EnterRequest{Container: c, ID: "output-" + rand.Text(), Command: command, Identity: as}}
	v.files[1], v.files[2] = theirs, theirs
	defer v.closeFiles()
	var output []byte
	_, err = r.visit(ctx, &v, func(*Container) {
		output, _ = io.ReadAll(io.LimitReader(ours, most)) // on error, the caller sees incomplete output
		closeFiles(ours)
	})
	return string(output), Final(err)
}

// visit is a command to run in a container.
type visit struct {
	request isolator.EnterRequest
	note    *Note       // the settings for starting a command in the container; nil if not fetched yet
	files   [3]*os.File // nil for the null device
	planned func()      // called when the note field is no longer needed; may be nil
}

func (v *visit) closeFiles() { closeFiles(v.files[:]...) }

// visit runs a command in a session until the command or ctx ends. A session is tracked as a Container, but it's just
// an extra mezzo-init that joins an existing container.
func (r *Runtime) visit(ctx context.Context, v *visit, started func(session *Container)) (none isolator.ExitStatus, err error) {
	s := r.newContainer(v.request.Container.Instance, v.request.ID)
	if s.Parent, err = r.Find(v.request.Container.ID); err != nil {
		return none, err
	}
	s.session, s.charged = true, true
	// Change the name so that removeOrphan won't kill this mezzo-init. Killing it would leave its command running, and
	// during a reload, the old runtime may still be serving the session. A session ends by itself when its runtime exits.
	s.name += " session"
	status, err := MakeStatus(s.Status)
	if err != nil {
		return none, err
	}
	err = s.spawn([]*os.File{v.files[0], v.files[1], v.files[2], nil, status, nil}, 0, "") // spawn early: mezzo-init boots while we plan
	closeFiles(status)
	if v.closeFiles(); err != nil {
		return none, errors.Join(err, s.removeFiles())
	}
	r.add(s)
	defer r.removeSession(s)
	defer context.AfterFunc(ctx, s.Kill)()
	plan, err := v.plan(ctx, s)
	if err == nil {
		_, _ = s.socket.Write(initproto.AppendPlan(nil, plan)) // a write fails only if mezzo-init has ended, which release reports
		if v.note, v.request.Command = nil, (isolator.Command{}); v.planned != nil {
			v.planned()
		}
		err = s.release(ctx)
	}
	if err != nil {
		s.Kill()
		return none, err
	}
	started(s)
	var b [1]byte
	if _, _ = s.socket.Read(b[:]); b[0] != initproto.ReplyEnded { // after ReplyEnded, skip the millisecond that mezzo-init takes to exit
		if err := s.await(r.ctx); err != nil {
			return none, err
		}
	}
	return s.exit(), ctx.Err()
}

// removeSession removes a session's files at once, and frees its other resources when its mezzo-init has ended.
func (r *Runtime) removeSession(s *Container) {
	r.mu.Lock()
	delete(r.containers, s.ID)
	r.mu.Unlock()
	if err := s.removeFiles(); err != nil {
		r.Log.Error("files of a session not removed", "container", s.ID, "error", err)
	}
	go func() { <-s.ended(); s.close() }()
}

func (v *visit) plan(ctx context.Context, s *Container) (p *initproto.Plan, err error) {
	n, r := v.note, &v.request
	if n == nil {
		if n, err = s.Parent.Recall(ctx); err != nil {
			return nil, err
		}
	}
	env := n.Env.Strings()
	p = &initproto.Plan{
		Path: r.Command.Path, Args: r.Command.Args, Dir: n.Dir,
		SwitchUser: n.SwitchUser, UID: n.UID, GID: n.GID, Groups: n.Groups, Users: n.Users, NoUserNamespaces: n.NoUserNamespaces,
		Rlimits: n.Rlimits, Capabilities: n.Capabilities, NoNewPrivs: n.NoNewPrivs, Seccomp: string(n.Seccomp), JoinFiles: n.TasksFiles,
		Nesting: initproto.Nesting{Visit: true, Cgroup: n.Unified}, Streams: streams(r.Stdin != "", r.Terminal),
	}
	if as := r.Identity; as != nil {
		p.SwitchUser, p.UID, p.GID, p.Groups = isOther(as.UID, as.GID, as.GIDs), as.UID, as.GID, as.GIDs
		p.NoNewPrivs, p.NoUserNamespaces = as.NoNewPrivileges, as.NoUserNamespaces
		if i := slices.Index(env, "HOME="+as.FormerHome); i >= 0 {
			env[i] = "HOME=" + as.Home
		}
		if as.Capabilities != nil {
			p.Capabilities, err = capabilities(as.Capabilities, false)
		}
	}
	if p.Env = history.Disable(withVariables(env, r.Command.Env)); n.OwnRoot {
		p.Root = &initproto.Root{}
	}
	if system := s.runtime.System; system != nil && err == nil {
		err = system.Join(s, p)
	}
	return p, err
}

// Recall asks a running container's mezzo-init for its Note, which holds the settings for starting another command there.
func (c *Container) Recall(ctx context.Context) (n *Note, _ error) {
	if c.Heritage.Traces {
		return nil, errors.New("no other command can be run in a container with CAP_SYS_PTRACE, which could take over the process that starts it")
	}
	keeper, request := c, initproto.Request(initproto.Recall, nil)
	if c.Guest {
		keeper, request.Body = c.Root(), []byte(c.ID)
	}
	err := keeper.Converse(ctx, func(conn *Conversation) error {
		if _, err := conn.Ask(request); err != nil {
			return err
		}
		text, err := io.ReadAll(io.LimitReader(conn.UnixConn, 8*maxNoted)) // bypass conn.Read, which wraps io.EOF
		if err == nil {
			n, err = DecodeNote(text)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("enter container %q: %w", c.ID, err)
	}
	return n, nil
}

// Inspect returns the memo, which is opaque data that the agent passed in when it launched the container; see isolator.Enterer.
func (r *Runtime) Inspect(ctx context.Context, request isolator.InspectRequest) (isolator.Inspection, error) {
	found, _, err := r.Describe(ctx, request.Container.ID)
	return found, err
}

// Describe is like Inspect, but also reports whether the container has its own root filesystem. If an older agent launched
// the container, there is no memo. Describe then returns the container's Note, minus its secrets, in place of the memo.
func (r *Runtime) Describe(ctx context.Context, id string) (found isolator.Inspection, ownRoot bool, err error) {
	c, err := r.Find(id)
	if err != nil {
		return found, false, err
	}
	n, err := c.Recall(ctx)
	if err != nil {
		return found, false, Final(err)
	}
	if found.Memo = n.Memo; n.Memo == nil {
		n.Env, n.Probes = nil, nil
		found.Memo, err = json.Marshal(n)
	}
	return found, n.OwnRoot, err
}
