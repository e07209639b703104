//go:build linux

package oci

import (
	"context"
	"errors"
	"maps"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-oci/first"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/keeper"
)

// Abilities returns the abilities that the isolator declares.
//
// CanDenyRoot is missing because OCI has no securebits. CanMapUsers is missing because the runtime would own the user namespaces,
// and only new runtimes support ID-mapped mounts. The agent has a fallback for every other missing ability.
func Abilities() []isolator.Ability {
	return []isolator.Ability{
		isolator.CanInput, isolator.CanEnter, isolator.CanCheckCommands, isolator.CanNest, isolator.CanGiveGrace, isolator.CanKeepSecrets,
		isolator.CanMount, isolator.CanMountVolumes, isolator.CanRotate, isolator.CanHold, isolator.CanBePrivileged, isolator.CanProtectRoot, isolator.CanShareMachinePID,
		isolator.CanDiscover, isolator.CanKeepFilesPrivate,
	}
}

// maxAnswer limits the size of replies from a container's init process, because the container may have taken over that process.
const maxAnswer = 4 << 10

func (i *Isolator) ask(ctx context.Context, c isolator.Container, r request) (reply, error) {
	folder, err := i.Folder(c)
	if err != nil {
		return reply{}, err
	}
	call, err := send(ctx, folder, r)
	if err != nil {
		return reply{}, err
	}
	defer call.end()
	answer, _, err := call.answer(ctx, first.MaxMessage)
	return answer, err
}

// Input writes to the command's standard input. The container's holder process keeps that input open.
func (i *Isolator) Input(ctx context.Context, r isolator.InputRequest) error {
	_, err := i.ask(ctx, r.Container, request{Input: &r})
	if sdk.CodeOf(err) == sdk.FailedPrecondition {
		return sdk.Errorf(sdk.NotFound, "%v", err)
	}
	return err
}

// Resize changes the size of a terminal.
func (i *Isolator) Resize(ctx context.Context, r isolator.ResizeRequest) error {
	if r.Exec != "" {
		i.sessions.resize(sessionID{r.Container.ID, r.Exec}, &r.Terminal)
		return nil
	}
	if _, err := i.ask(ctx, r.Container, request{Tell: &first.Message{Size: &r.Terminal}}); err != nil && !sdk.CodeOf(err).Final() {
		return err
	}
	return nil
}

// Signal sends a signal to the container's command or to a session's command, or starts a grace period.
func (i *Isolator) Signal(ctx context.Context, r isolator.SignalRequest) error {
	m := first.Message{Signal: syscall.Signal(r.Signal), Grace: r.Grace, Told: r.Told}
	if r.Exec != "" {
		if s := i.sessions.get(sessionID{r.Container.ID, r.Exec}); s.call == nil || s.call.Send(m) != nil {
			return sdk.Errorf(sdk.NotFound, "command %s isn't running", r.Exec)
		}
		return nil
	}
	if !r.Grace || m.Signal == syscall.SIGKILL {
		return i.Keeper.Signal(ctx, r)
	}
	const patience = time.Second // a timeout is OK: if the command hasn't started yet, it gets the signal once it does
	brief, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_, err := i.ask(brief, r.Container, request{Tell: &m})
	switch {
	case err == nil || brief.Err() != nil || r.Told && errors.Is(err, errNoControl):
		return ctx.Err()
	case r.Told:
		return err
	}
	return i.Keeper.Signal(ctx, r)
}

// ChangeMount mounts or unmounts a folder in a running container. It fails if the container has its own kernel.
func (i *Isolator) ChangeMount(ctx context.Context, r isolator.ChangeMountRequest) error {
	_, err := i.ask(ctx, r.Container, request{Mount: &r})
	return err
}

// Inspect returns the memo that the agent passed at launch, and the container's /etc/passwd and /etc/group.
func (i *Isolator) Inspect(ctx context.Context, r isolator.InspectRequest) (isolator.Inspection, error) {
	answer, err := i.ask(ctx, r.Container, request{Inspect: true})
	if err != nil || answer.Inspection == nil {
		return isolator.Inspection{}, err
	}
	return *answer.Inspection, nil
}

// Enter runs the command of a session.
func (i *Isolator) Enter(ctx context.Context, r isolator.EnterRequest, started func(pid int)) (isolator.ExitStatus, error) {
	var files []first.Socket
	defer func() { first.Close(files...) }()
	if r.Terminal != nil && r.Stderr == "" {
		r.Stderr = r.Stdout
	}
	for _, path := range []string{r.Stdout, r.Stderr, r.Stdin} {
		if path == "" {
			break
		}
		socket, err := dial(path)
		if err != nil {
			return isolator.ExitStatus{}, sdk.Errorf(sdk.FailedPrecondition, "connect to the command's streams: %w", err)
		}
		files = append(files, socket)
	}
	id := sessionID{r.Container.ID, r.ID}
	defer i.sessions.forget(func(other sessionID) bool { return other == id })
	v := visit{Visit: first.Visit{Program: first.Program(r.Command), Input: r.Stdin != "", Size: r.Terminal}, Identity: r.Identity}
	return i.run(ctx, r.Container, v, files, func(c *call) {
		first.Close(files...) // so that the streams close when the command ends
		i.sessions.begin(id, c)
		started(0)
	})
}

// Check runs the command of a check.
func (i *Isolator) Check(ctx context.Context, r isolator.CheckRequest) (isolator.CheckResult, error) {
	if r.Scheme != "" {
		return isolator.CheckResult{}, sdk.Errorf(sdk.FailedPrecondition, "only commands are checked here")
	}
	return r.Within(ctx, func(ctx context.Context) (isolator.CheckResult, error) {
		v := visit{Visit: first.Visit{Check: true, Quiet: r.Quiet}, Index: r.Index, Identity: r.Identity}
		exit, err := i.run(ctx, r.Container, v, nil, func(*call) {})
		return isolator.CheckResult{Exit: exit}, err
	})
}

// run runs a command in a container. The command is killed if the connection to the container closes, for example when the plugin exits.
func (i *Isolator) run(ctx context.Context, c isolator.Container, v visit, files []first.Socket, started func(*call)) (isolator.ExitStatus, error) {
	folder, err := i.Folder(c)
	if err != nil {
		return isolator.ExitStatus{}, err
	}
	call, err := send(ctx, folder, request{Visit: &v}, files...)
	if err != nil {
		return isolator.ExitStatus{}, err
	}
	defer call.end()
	_, unasked, err := call.answer(ctx, maxAnswer)
	if first.Close(unasked...); err != nil {
		return isolator.ExitStatus{}, err
	}
	started(call)
	answer, unasked, err := call.answer(ctx, maxAnswer)
	if first.Close(unasked...); err != nil && ctx.Err() == nil && !v.Check {
		return keeper.StatusOf(syscall.WaitStatus(syscall.SIGKILL)), nil // it was killed with its container
	}
	return keeper.StatusOf(answer.Status), err
}

type sessionID struct{ container, command string }

type session struct {
	call *call              // nil until the command has started
	size *isolator.Terminal // from a Resize that came before the start
}

// sessions tracks the commands that Enter runs. It's safe for concurrent use.
type sessions struct {
	mu  sync.Mutex
	all map[sessionID]session
}

func (s *sessions) get(id sessionID) session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[id]
}

func (s *sessions) begin(id sessionID, c *call) { s.change(id, func(one *session) { one.call = c }) }

func (s *sessions) resize(id sessionID, size *isolator.Terminal) {
	s.change(id, func(one *session) { one.size = size })
}

// change updates a session with the given function. It then sends the terminal size, if known, to the session's command.
func (s *sessions) change(id sessionID, do func(*session)) {
	s.mu.Lock()
	one := s.all[id]
	do(&one)
	s.all[id] = one
	s.mu.Unlock()
	if one.call != nil && one.size != nil {
		_ = one.call.Send(first.Message{Size: one.size}) // the command may have ended
	}
}

func (s *sessions) forget(which func(sessionID) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.all, func(id sessionID, _ session) bool { return which(id) })
}
