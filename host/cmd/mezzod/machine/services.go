package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"
)

const poll = 200 * time.Millisecond

// daemon identifies one of a machine's daemons. The names of its configuration file, folder and systemd unit derive from this string.
type daemon string

const (
	master    daemon = "master"
	scheduler daemon = "jobs"
	agent     daemon = "agent"
)

func allDaemons() []daemon { return []daemon{master, scheduler, agent} }

func (d daemon) title() string {
	if d == scheduler {
		return "the job scheduler"
	}
	return "the " + string(d)
}

func (d daemon) ports() []port {
	return map[daemon][]port{master: {masterPort, linkPort, raftPort}, scheduler: {jobsPort, groupPort}, agent: {agentPort}}[d]
}

// services runs the daemons, and restarts any that fail. All methods are idempotent.
type services interface {
	start(ctx context.Context, d daemon) error
	// stop stops a daemon, and keeps it from starting again. An agent's tasks keep running.
	stop(ctx context.Context, d daemon) error
	running(ctx context.Context, d daemon) bool
	// dismissAgent asks the agent to end its tasks, tell the master, and exit. An agent that is still starting may miss the request.
	dismissAgent(ctx context.Context)
	// whyEnded returns a message with the location of a daemon's log and, if known, the reason that the daemon exited.
	whyEnded(ctx context.Context, d daemon) string
}

// systemd runs the daemons of an installed machine.
type systemd struct{}

func hasSystemd() bool { return exists("/run/systemd/system") }

func (d daemon) unit() string { return "mezzo-" + string(d) }

func systemctl(ctx context.Context, arguments ...string) error {
	out, err := exec.CommandContext(ctx, "systemctl", arguments...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s %s: %w: %s", arguments[0], arguments[len(arguments)-1], err, bytes.TrimSpace(out))
	}
	return nil
}

// checkUnits returns an error unless systemd can run the daemons.
func checkUnits(ctx context.Context, k Kind) error {
	if !hasSystemd() {
		return errors.New("systemd isn't running on this machine; to run the daemons without it, pass --foreground")
	}
	for _, d := range k.daemons() {
		if systemctl(ctx, "cat", d.unit()) != nil {
			return fmt.Errorf("systemd has no unit %s: install Mezzo from a package or with `make install`, or pass --foreground", d.unit())
		}
	}
	return nil
}

func (systemd) start(ctx context.Context, d daemon) error {
	return systemctl(ctx, "enable", "--now", d.unit())
}

func (systemd) stop(ctx context.Context, d daemon) error {
	if systemctl(ctx, "cat", d.unit()) != nil {
		return ctx.Err() // the unit doesn't exist, so there's nothing to stop
	}
	return systemctl(ctx, "disable", "--now", d.unit())
}

func (systemd) running(ctx context.Context, d daemon) bool {
	return systemctl(ctx, "is-active", "--quiet", d.unit()) == nil
}

func (systemd) dismissAgent(ctx context.Context) {
	_ = systemctl(ctx, "kill", "--kill-who=main", "--signal=USR1", agent.unit()) // the agent may have exited
}

func (systemd) whyEnded(ctx context.Context, d daemon) string {
	out, _ := exec.CommandContext(ctx, "journalctl", "--unit", d.unit(), "--lines", "20", "--output", "cat").Output() // the log is optional
	return lastError(out) + "see `journalctl -u " + d.unit() + "`"
}

// lastError finds the last fatal error in a daemon's log, and returns it followed by "; ". It returns "" if there is none.
func lastError(log []byte) string {
	const prefix = "\nmezzo: "
	log = append([]byte("\n"), log...)
	at := bytes.LastIndex(log, []byte(prefix))
	if at < 0 {
		return ""
	}
	line, _, _ := bytes.Cut(log[at+len(prefix):], []byte("\n"))
	return string(line) + "; "
}

// stopAll stops all daemons. The master is last, because the others talk to it.
func stopAll(ctx context.Context, s services) error {
	return errors.Join(s.stop(ctx, scheduler), s.stop(ctx, agent), s.stop(ctx, master))
}
