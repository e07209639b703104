package doctor

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/trial"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/inventory"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

type localTrial struct {
	Trial

	settings *config.Settings
	hostname string
}

// Run runs the trial. It does nothing unless the caller is root and o.File configures an agent that uses containers.
func (o Trial) Run(ctx context.Context) []Finding {
	s, err := config.Load(o.File)
	if err != nil || s.Agent == nil || s.Agent.Launcher == "posix" || os.Geteuid() != 0 {
		return nil
	}
	t := &localTrial{Trial: o, settings: s}
	t.hostname, _ = inventory.Hostname(s.Agent.Hostname) // ignore the error: the agent can't start without a host name anyway
	found := named("namespaces", t.tryNamespaces(ctx))
	runsImages := found[0].State == OK
	if o.New {
		found = append(found, t.kernelLacks(ctx)...)
	}
	if _, err := trial.FirstToAnswer(ctx, []string{s.Agent.Listen}); err != nil {
		return append(found, notTried(errors.New("the agent isn't running"))...)
	}
	var tried []Finding
	if runsImages {
		tried = t.tryContainer(ctx)
	}
	if !slices.ContainsFunc(tried, func(f Finding) bool { return f.Check == "tunnel" && f.State != Warning }) && t.hasWireGuard(ctx) {
		tried = append(tried, named("tunnel", t.tryTunnel(ctx))...)
	}
	tried = append(tried, named("scheduler", t.tryScheduler(ctx))...)
	return slices.Concat(found, tried, t.reports(Failed(tried)))
}

// tryNamespaces runs mezzo-fetch to check that user namespaces work, and that the agent's work folder supports ID-mapped mounts.
func (t *localTrial) tryNamespaces(ctx context.Context) []Finding {
	folder := t.settings.Agent.WorkDir
	for !machine("/").has(folder) {
		folder = filepath.Dir(folder)
	}
	output, err := exec.CommandContext(ctx, program("mezzo-fetch"), "namespaces", folder).CombinedOutput() //nolint:gosec // our own program
	const lack = "teams can't run images here: %s\n"
	switch problem := string(bytes.TrimSpace(output)); {
	case err == nil:
		return []Finding{fine("user namespaces and ID-mapped mounts work in %s", folder)}
	case strings.HasPrefix(problem, "map the IDs"):
		return []Finding{warning("uname -r; findmnt -T "+shell.Word(folder),
			lack+"That needs Linux 5.12, and work_dir on ext4, XFS or Btrfs.", problem)}
	case strings.HasPrefix(problem, "make a user namespace"):
		return []Finding{warning(sysctl("user.max_user_namespaces=63000"), lack+"User namespaces are probably turned off.", problem)}
	}
	return []Finding{warning("", "not tried: run mezzo-fetch: %v", err)}
}

// kernelLacks returns a warning for each feature of the kernel that is missing.
func (t *localTrial) kernelLacks(ctx context.Context) []Finding {
	const m = machine("/")
	a := t.settings.Agent
	found := slices.Concat(named("kernel", m.checkKernel(a.UserNamespaces)), named("overlay", m.checkOverlay(ctx, a.WorkDir,
		a.Images.Backend)))
	found = slices.DeleteFunc(found, func(f Finding) bool { return f.State == OK })
	for i := range found {
		found[i].State = Warning
	}
	return found
}

// tryContainer runs the test container if possible. Trials on one machine use the same job names, so a file lock serializes them.
func (t *localTrial) tryContainer(ctx context.Context) []Finding {
	if t.Login == nil {
		return nil // without a login, skipping this test is expected and needs no warning
	}
	c, err := trial.Prepare(ctx, t.Login, "doctor", t.hostname)
	if err != nil {
		return notTried(err)
	}
	lock, err := os.Open(t.File)
	if err != nil {
		return notTried(err)
	}
	defer lock.Close()
	for began := time.Now(); errors.Is(unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK); {
		if pause(ctx) != nil || time.Since(began) > trial.RunTime {
			return notTried(errors.New("another check is running"))
		}
	}
	return (&containerTrial{localTrial: t, Container: c}).run(ctx)
}

// tryScheduler checks that this machine can reach a job scheduler, which agents need to resolve job names. A refused
// connection is only a warning, because it means that no scheduler runs there, or that the scheduler is restarting.
func (t *localTrial) tryScheduler(ctx context.Context) []Finding {
	if len(t.Schedulers) == 0 {
		return nil
	}
	address, err := trial.FirstToAnswer(ctx, t.Schedulers)
	if errors.Is(err, unix.ECONNREFUSED) {
		return []Finding{warning("", "no job scheduler answers, so tasks here can't resolve the names of jobs: %v", err)}
	} else if err != nil {
		host, port, _ := net.SplitHostPort(t.Schedulers[0])
		return []Finding{failure("", "tasks here can't resolve the names of jobs: %v\nA firewall probably blocks the job scheduler. "+
			"On %s, allow TCP and UDP port %s from all agents.", err, host, port)}
	}
	return []Finding{fine("this machine reaches the job scheduler at %s", address)}
}

// hasWireGuard reports whether the agent is configured for the cluster network, and this machine supports WireGuard.
func (t *localTrial) hasWireGuard(ctx context.Context) bool {
	if !slices.ContainsFunc(t.settings.Of("isolator"), func(p config.Plugin) bool { return p.Name == clusternet.Name }) {
		return false
	}
	lacks, err := network.Probe(ctx, t.settings.Agent.PluginDir, "")
	return err == nil && lacks.WireGuard == ""
}

func (t *localTrial) again() string { return "mezzo doctor " + shell.Word(t.File) }

func notTried(why error) []Finding {
	if errors.Is(why, context.DeadlineExceeded) {
		why = errors.New("it has taken too long; the machine may be very busy")
	}
	return named("container", []Finding{warning("", "no container was tried: %v", why)})
}

func pause(ctx context.Context) error { return backoff.Sleep(ctx, 50*time.Millisecond) }

// program returns the path of one of Mezzo's programs, which are all in one folder.
func program(name string) string {
	self, _ := os.Executable() // on error, running the program fails later
	return config.Program(filepath.Dir(self), name)
}
