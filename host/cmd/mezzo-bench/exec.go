package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func newExec(r *report, bin *string) *cobra.Command {
	times, megabytes := 100, 1000
	cmd := &cobra.Command{
		Use: "exec", Short: "Measure commands inside a task, and the throughput of their output",
		Long: `Runs /bin/true in a task with an image: with 'mezzo exec', with API calls through the master, and with
'crun exec' in a container with the same files. Then it reads a large file from cat in that task, from the
agent and through the master. Requires root and the Debian packages crun and busybox-static.`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Minute)
			defer cancel()
			c, err := startCluster(ctx, *bin, 1)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, c.stop()) }()
			figures, err := measureExec(ctx, c, times, megabytes)
			if err != nil {
				return fmt.Errorf("%w%s", err, c.logTail())
			}
			return r.print(c.configuration(), figures)
		},
	}
	cmd.Flags().IntVar(&times, "times", times, "how many commands to run")
	cmd.Flags().IntVar(&megabytes, "megabytes", megabytes, "how much output to read")
	return cmd
}

func measureExec(ctx context.Context, c *cluster, times, megabytes int) ([]figure, error) {
	s, err := c.subscribeWithImage(ctx)
	if err != nil {
		return nil, err
	}
	defer s.close(ctx) //nolint:errcheck // the cluster ends anyway
	masters, err := leader.New(leader.Config{Masters: []string{c.master}})
	if err != nil {
		return nil, err
	}
	api := &client.Client{Client: masters}
	defer api.Close()
	box, err := launchTarget(ctx, s, api)
	if err != nil {
		return nil, err
	}
	figures, err := execLatency(ctx, c, box, times)
	if err != nil {
		return nil, err
	}
	agent, err := api.AgentAt(c.agent)
	if err != nil {
		return nil, err
	}
	direct, err := catRate(ctx, box.At(agent), megabytes)
	if err != nil {
		return nil, err
	}
	proxied, err := catRate(ctx, box, megabytes)
	return append(figures, figure{"output_from_agent", "MB/s", direct, "500"}, figure{"output_through_master", "MB/s", proxied, ""}), err
}

// launchTarget launches the task that the commands run in.
func launchTarget(ctx context.Context, s *testScheduler, api *client.Client) (*client.Container, error) {
	offer, err := s.offer(ctx, 2)
	if err != nil {
		return nil, err
	}
	t := inImage(task("target", "/bin/sleep", offer))
	t.Command.Arguments, t.Resources = []string{"sleep", "600"}, []*mesos.Resource{scalar("cpus", 2), scalar("mem", 256)}
	if err := s.launch(ctx, offer, []*mesos.TaskInfo{t}); err != nil {
		return nil, err
	}
	for {
		e, err := s.next(ctx, scheduler.Event_UPDATE)
		if err != nil {
			return nil, err
		}
		if status := e.event.GetUpdate().GetStatus(); status.GetTaskId().GetValue() == "target" {
			return api.Container(&mesos.Task{TaskId: t.TaskId, AgentId: t.AgentId, State: status.State, Statuses: []*mesos.TaskStatus{status}})
		}
	}
}

// execLatency lets the ways to run a command take turns, so that other work on the machine slows down all of them.
func execLatency(ctx context.Context, c *cluster, box *client.Container, times int) (figures []figure, err error) {
	bundle, name := filepath.Join(c.dir, "bundle"), fmt.Sprint("mezzo-bench-", os.Getpid())
	if err := writeBundle(ctx, bundle, "/bin/sleep", "600"); err != nil {
		return nil, err
	}
	if err := exec.CommandContext(ctx, "crun", "run", "--detach", "--bundle", bundle, name).Run(); err != nil {
		return nil, fmt.Errorf("crun run: %w (it refuses machines with both versions of cgroups; use scripts/bench-one)", err)
	}
	defer func() {
		err = errors.Join(err, exec.CommandContext(context.WithoutCancel(ctx), "crun", "delete", "--force", name).Run())
	}()
	program := func(path string, args ...string) func() error {
		return func() error { return exec.CommandContext(ctx, path, args...).Run() }
	}
	ways := []struct {
		key, target string
		run         func() error
	}{
		{"mezzo_exec_ms", "p50 20", program(filepath.Join(c.bin, "mezzo"), "exec", "--master", c.master, "target", "--", "/bin/true")},
		{"api_exec_ms", "", func() error { return runInside(ctx, box, "/bin/true") }},
		{"crun_exec_ms", "", program("crun", "exec", name, "/bin/true")},
	}
	took := make([][]time.Duration, len(ways))
	for range times {
		for i, way := range ways {
			began := time.Now()
			if err := way.run(); err != nil {
				return nil, fmt.Errorf("measure %s: %w", way.key, err)
			}
			took[i] = append(took[i], time.Since(began))
		}
	}
	for i, way := range ways {
		figures = append(figures, figure{way.key, "ms", quantilesOf(took[i]), way.target})
	}
	return figures, nil
}

// catRate returns how many megabytes of output arrive in a second. cat repeats a file that is in memory.
func catRate(ctx context.Context, box *client.Container, megabytes int) (float64, error) {
	const each = 10
	if err := runInside(ctx, box, busybox, "dd", "if=/dev/urandom", "of=data", "bs=1000000", fmt.Sprint("count=", each), "status=none"); err != nil {
		return 0, err
	}
	files := slices.Repeat([]string{"data"}, max(megabytes/each, 1))
	began := time.Now()
	err := runInside(ctx, box, append([]string{busybox, "cat"}, files...)...)
	return float64(each*len(files)) / time.Since(began).Seconds(), err
}

func runInside(ctx context.Context, box *client.Container, arguments ...string) error {
	p, err := box.Exec(ctx, client.Command{Arguments: arguments})
	if err != nil {
		return err
	}
	defer p.Close()
	if err := p.Output(io.Discard, os.Stderr); err != nil {
		return err
	}
	code, err := p.Wait(ctx)
	if code != 0 {
		return fmt.Errorf("run %s: exit code %d", arguments, code)
	}
	return err
}
