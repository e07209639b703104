//go:build linux

package cni

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/containernetworking/cni/pkg/invoke"
	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"

	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// usualPath is where CNI plugins find programs such as iptables.
	usualPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// maxOutput is how much a CNI plugin may print.
	maxOutput = 1 << 20
	// maxMessage is how much of a CNI plugin's output an error quotes.
	maxMessage = 500
)

// runner runs CNI plugins.
type runner struct {
	version.PluginDecoder
	timeout  time.Duration
	slots    sync.Map // see slotsOf
	firewall firewall
	first    firstRuns
	udp      turn.Lines // by principal; see mapsUDP
}

// queue is a principal's containers that wait to be connected, or those that wait to be disconnected.
type queue struct {
	principal     string
	disconnecting bool
}

// slotsOf returns the semaphore that limits a queue's running CNI plugins, which would otherwise slow each other down and time out.
// Each principal has its own, because a task with many port mappings can keep a plugin busy for a long time.
func (r *runner) slotsOf(q queue) chan struct{} {
	const least, perCPU = 8, 4
	n := max(least, perCPU*runtime.NumCPU())
	if q.disconnecting {
		n *= 2 // much of that is waiting for the kernel to release rules and interfaces
	}
	slots, _ := r.slots.LoadOrStore(q, make(chan struct{}, n))
	return slots.(chan struct{})
}

// inSlot calls f, which runs all CNI plugins of a connection, when the queue has a free slot. If each plugin waited for its own
// slot, a burst of containers would all be at the same plugin, and wait for the same lock of the kernel with idle CPUs.
func (r *runner) inSlot(ctx context.Context, q queue, f func() error) error {
	slots := r.slotsOf(q)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run runs a CNI plugin and returns what it prints. If the plugin takes too long, run kills it with everything that it has started.
func (r *runner) run(ctx context.Context, principal, path string, stdin []byte, env []string) ([]byte, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var out, complaints output
	cmd := exec.CommandContext(ctx, path)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = environment(env), bytes.NewReader(stdin), &out, &complaints
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	err := cmd.Start()
	if err == nil {
		paused, leave := func() time.Duration { return 0 }, func() {}
		if usesFirewall(path) {
			paused, leave = r.firewall.join(principal, cmd.Process)
		}
		go func() { stop(outlast(ctx, r.timeout, paused)) }()
		err = cmd.Wait()
		leave()
	}
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // the latter if it left a process that keeps its output open
		return out.text.Bytes(), nil
	case errors.Is(context.Cause(ctx), context.DeadlineExceeded):
		return nil, fmt.Errorf("it didn't finish within %v and was killed%s", r.timeout, complaints.quote())
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	return nil, failure(err, &out, &complaints)
}

// outlast returns context.DeadlineExceeded when a CNI plugin has run for the timeout, not counting its pauses. If ctx ends first, it
// returns ctx's error.
func outlast(ctx context.Context, timeout time.Duration, paused func() time.Duration) error {
	for start, left := time.Now(), timeout; left > 0; left = timeout + paused() - time.Since(start) {
		if err := backoff.Sleep(ctx, max(left, tick)); err != nil {
			return err
		}
	}
	return context.DeadlineExceeded
}

// FindInPath returns the path of a CNI plugin.
func (r *runner) FindInPath(plugin string, dirs []string) (string, error) {
	return findPlugin(plugin, dirs)
}

func findPlugin(name string, dirs []string) (string, error) {
	if name == "" || name != filepath.Base(name) {
		return "", fmt.Errorf("%q is not the name of a CNI plugin", name)
	}
	path, err := invoke.FindInPath(name, dirs)
	if err != nil {
		return "", fmt.Errorf("CNI plugin %q is missing in %s", name, strings.Join(dirs, " and "))
	}
	return path, nil
}

// environment returns the variables for a CNI plugin: libcni's, and this process's without those for Mezzo's plugins.
func environment(env []string) []string {
	out := slices.DeleteFunc(slices.Clone(env), func(v string) bool {
		return strings.HasPrefix(v, "MEZZO_") || strings.HasPrefix(v, "PLUGIN_")
	})
	if !slices.ContainsFunc(out, func(v string) bool { return strings.HasPrefix(v, "PATH=") }) {
		out = append(out, usualPath)
	}
	return out
}

// failure returns the error that a CNI plugin has printed, or else says how the plugin ended.
func failure(err error, out, complaints *output) error {
	if out.full || complaints.full {
		return errTooMuch
	}
	var told types.Error
	if json.Unmarshal(out.text.Bytes(), &told) == nil && told.Msg != "" {
		return &told
	}
	return fmt.Errorf("%w%s%s", err, out.quote(), complaints.quote())
}

var errTooMuch = fmt.Errorf("it printed more than %d bytes", maxOutput)

// output collects what a CNI plugin prints.
type output struct {
	text bytes.Buffer
	full bool
}

// Write returns an error after too much output. That ends the plugin.
func (o *output) Write(b []byte) (int, error) {
	if o.text.Len()+len(b) > maxOutput {
		o.full = true
		return 0, errTooMuch
	}
	return o.text.Write(b)
}

// quote returns the output for an error message.
func (o *output) quote() string {
	text := strings.TrimSpace(o.text.String())
	if text == "" {
		return ""
	}
	if len(text) > maxMessage {
		text = strings.ToValidUTF8(text[:maxMessage], "") + "..."
	}
	return fmt.Sprintf("; it printed %q", text)
}
