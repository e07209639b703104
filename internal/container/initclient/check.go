//go:build unix

package initclient

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/container/netcheck"
	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Check runs a check once; see isolator.Checker.
func (r *Runtime) Check(ctx context.Context, request isolator.CheckRequest) (isolator.CheckResult, error) {
	result, err := request.Within(ctx, func(ctx context.Context) (isolator.CheckResult, error) {
		c, err := r.Find(request.Container.ID)
		var enter func(syscall.RawConn) error
		if r.System != nil {
			enter = func(socket syscall.RawConn) error { return r.System.MoveSocket(socket, c, request.Network) }
		}
		switch {
		case request.HandOver != "":
			return netcheck.HandOver(ctx, request, enter)
		case request.Scheme != "":
			return r.checks.Check(ctx, request, enter)
		case err != nil:
			return isolator.CheckResult{}, err
		case c.Guest:
			return r.checkGuest(ctx, c, request)
		}
		return c.check(ctx, request)
	})
	return result, Final(err)
}

// check asks the container's mezzo-init to run a check's command.
func (c *Container) check(ctx context.Context, request isolator.CheckRequest) (isolator.CheckResult, error) {
	message := initproto.ProbeRequest(request.Index)
	if request.Quiet {
		message = initproto.QuietProbeRequest(request.Index)
	}
	if request.KeepOutput {
		message = initproto.OutputProbeRequest(request.Index, request.Quiet)
	}
	var reply initproto.Message
	err := c.converseNow(ctx, func(conn *Conversation) (err error) {
		reply, err = conn.Ask(message)
		return err
	})
	switch {
	case err == nil:
		status, output := initproto.ParseProbeReply(reply.Body)
		return isolator.CheckResult{Exit: isolator.ExitOf(int(status)), Output: strings.ToValidUTF8(output, "")}, nil
	case reply.Kind == initproto.Unsupported && request.KeepOutput: // an older mezzo-init can't return output, so retry without it
		request.KeepOutput = false
		return c.check(ctx, request)
	case reply.Kind == initproto.Failed, errors.Is(err, syscall.EAGAIN): // EAGAIN means that the container is hung
		return isolator.CheckResult{Failure: err.Error()}, nil
	}
	return isolator.CheckResult{}, fmt.Errorf("reach the container: %w", err)
}

// checkGuest runs a check in a guest, which is a container without its own mezzo-init. It enters the guest's namespaces as Enter does.
func (r *Runtime) checkGuest(ctx context.Context, c *Container, request isolator.CheckRequest) (result isolator.CheckResult, err error) {
	v := visit{request: isolator.EnterRequest{Container: request.Container, ID: "check-" + rand.Text(), Identity: request.Identity}}
	defer v.closeFiles()
	if !request.Quiet { // append the output to the task's stderr file, or discard it if the task has tampered with that file
		var stderr *os.File
		err := r.Look(ctx, request.Tenant, func() error {
			stderr, _ = plainfile.OpenOwn(filepath.Join(c.Heritage.Sandbox, "stderr"), os.O_WRONLY|os.O_APPEND)
			return nil
		})
		if err != nil {
			return result, err
		}
		v.files[1], v.files[2] = stderr, stderr
	}
	// Decoding the container's saved settings (a Note) can take a megabyte of memory, so limit how many Notes each tenant has loaded
	// at once. The slot is released as soon as the check's plan has been sent to mezzo-init.
	done, err := r.blocked.Take(ctx, request.Tenant, looksAtOnce)
	if err != nil {
		return result, err
	}
	v.planned = sync.OnceFunc(done)
	defer v.planned()
	if v.note, err = c.Recall(ctx); err != nil {
		return result, err
	}
	if v.request.Command, err = ProbeAt(v.note.Probes, request.Index); err == nil {
		result.Exit, err = r.visit(ctx, &v, func(*Container) {})
	}
	if err != nil {
		return isolator.CheckResult{Failure: err.Error()}, nil
	}
	if !result.Exit.Known { // for example, the runtime process that replaced this one has removed the status file
		return result, errors.New("the check's exit status is unknown")
	}
	return result, nil
}
