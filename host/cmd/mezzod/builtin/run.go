package builtin

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// address is the default for the master's listen setting, and for the commands' --master.
	address     = "127.0.0.1:5050"
	stopTimeout = 10 * time.Second // how long the job scheduler gets to stop
	poll        = 200 * time.Millisecond
)

// checkAddress fails if the master's port is in use. Without this check, the job scheduler could join another cluster on that port.
func checkAddress() error {
	l, err := listener.Listen(address, "the master") // as root, this works even if a killed cluster's tasks still reserve the port
	if err != nil {
		return fmt.Errorf("%w; for another address, start from `mezzo local --print-config` and set listen", err)
	}
	return l.Close()
}

// Run runs the job scheduler, and uses the callback to run the masters and the agent. When all are ready, it prints example
// commands. When ctx ends, the scheduler stops first, so that it doesn't replace tasks as the agent shuts them down.
func (c *Cluster) Run(ctx context.Context, masters []string, daemons func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	rest, stopDaemons := context.WithCancel(context.WithoutCancel(ctx))
	defer stopDaemons()
	master := "--master=" + strings.Join(masters, ",")
	scheduling, noScheduler := context.WithCancel(ctx)
	var all sync.WaitGroup
	all.Go(func() {
		if c.jobs {
			c.schedule(ctx, master)
		}
		noScheduler()
		<-ctx.Done()
		stopDaemons()
	})
	all.Go(func() {
		if c.await(ctx, "wait", master) {
			jobs := c.await(scheduling, "job", "status", master)
			if ctx.Err() == nil {
				c.welcome(masters, jobs)
			}
		}
	})
	err := daemons(rest)
	stop()
	all.Wait()
	return err
}

// command prepares to run one of Mezzo's programs. The user's MEZZO_ variables and saved logins may point to another
// cluster, so the program doesn't get them.
func (c *Cluster) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, config.Program(c.programs, program), args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MEZZO_") })
	cmd.Env = append(cmd.Env, savedlogin.FolderVariable+"="+os.DevNull)
	return cmd
}

// await runs a command of mezzo until it succeeds. It returns false if ctx ends first.
func (c *Cluster) await(ctx context.Context, args ...string) bool {
	for c.command(ctx, "mezzo", args...).Run() != nil {
		if backoff.Sleep(ctx, poll) != nil {
			return false
		}
	}
	return true
}

// schedule runs the job scheduler until ctx ends or the scheduler fails. The scheduler is restarted if somebody stops it.
func (c *Cluster) schedule(ctx context.Context, master string) {
	path := filepath.Join(c.Dir, "jobs.log")
	log, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		c.has("the job scheduler", err.Error())
		return
	}
	defer log.Close()
	defaultNetwork := "host"
	if c.networkRange != "" {
		defaultNetwork = clusternet.Name
	}
	arguments := []string{"job", "scheduler", master, "--data", filepath.Join(c.Dir, "jobs"), "--until-eof", "--default-network", defaultNetwork}
	for {
		cmd := c.command(ctx, "mezzo-jobs", arguments...)
		cmd.Stderr = log
		var input io.Closer
		if input, err = cmd.StdinPipe(); err == nil {
			cmd.Cancel, cmd.WaitDelay = input.Close, stopTimeout
			err = cmd.Run()
		}
		if backoff.Sleep(ctx, poll) != nil { // pause, because Ctrl-C can stop the scheduler just before ctx ends
			return
		}
		if cmd.ProcessState == nil || cmd.ProcessState.ExitCode() > 0 {
			text, _ := os.ReadFile(path)
			text = bytes.TrimSpace(text)
			last := bytes.TrimPrefix(text[bytes.LastIndexByte(text, '\n')+1:], []byte("mezzo: "))
			c.has("the job scheduler", fmt.Sprintf("%s (%v; see %s)", last, err, path))
			return
		}
	}
}

func (c *Cluster) welcome(masters []string, jobs bool) {
	var b strings.Builder
	fmt.Fprintf(&b, "The cluster is ready. Its web UI is at http://%s, and its data and policies are in %s.\n", masters[0], c.Dir)
	b.WriteString("It needs no login. Try this in another terminal:\n\n")
	if len(masters) > 1 || os.Getenv("MEZZO_MASTER") != "" {
		fmt.Fprintf(&b, "  export MEZZO_MASTER=%s\n", strings.Join(masters, ","))
	}
	b.WriteString("  mezzo run -- 'echo hello'\n")
	if c.bridge {
		b.WriteString("  mezzo run --network bridge -- hostname -i\n")
	}
	if jobs {
		b.WriteString(`  printf 'job "clock" {\n  task { command = "while date; do sleep 1; done" }\n}\n' >clock.hcl` + "\n  mezzo job run clock.hcl\n")
	}
	b.WriteString("  mezzo ps\n\nCtrl-C stops the cluster and its tasks.\n")
	fmt.Fprint(c.out, b.String())
}
