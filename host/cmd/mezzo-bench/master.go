package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"
)

// busyMaster measures a master whose frameworks launch tasks on simulated agents.
type busyMaster struct {
	masters

	frameworks, rate int
	length           time.Duration
}

func (b *busyMaster) addFlags(cmd *cobra.Command) {
	countFlag(cmd, &b.agents, "agents", 10_000, "number of simulated agents")
	countFlag(cmd, &b.frameworks, "frameworks", 10, "number of frameworks")
	countFlag(cmd, &b.rate, "rate", 500, "tasks a second while latency is measured")
	cmd.Flags().DurationVar(&b.length, "duration", 10*time.Second, "how long latency is measured")
	cmd.Flags().BoolVar(&b.opa, "opa", false, "use the authorizer opa with the shipped policies")
}

// start returns when all agents are offered.
func (b *busyMaster) start(ctx context.Context) (*load, error) {
	l, err := b.startLoad(ctx, b.frameworks)
	if err != nil {
		return nil, err
	}
	if err := b.startAgents(ctx, &b.crowd, 0, b.agents); err != nil {
		return nil, err
	}
	return l, until(ctx, func() bool { return len(l.offers) >= b.agents })
}

const defaultPerAccept = 20

// flood runs tasks as fast as possible. It returns how many end in a second, and the CPU time for each in µs: of the master, and of
// this process.
func (b *busyMaster) flood(ctx context.Context, l *load, tasks, perAccept int) (rate, master, own float64, err error) {
	progress("launching %d tasks", tasks)
	began, cpu, n := time.Now(), b.countCPU(), float64(tasks)
	if err = l.flood(ctx, tasks, min(perAccept, mostUnfinished)); err == nil {
		err = until(ctx, func() bool { return b.crowd.Tasks() == 0 })
	}
	rate = n / time.Since(began).Seconds()
	master, own = cpu()
	return rate, 1e6 * master / n, 1e6 * own / n, err
}

func newMaster(r *report, bin *string) *cobra.Command {
	b, tasks, perAccept := &busyMaster{masters: masters{defaults: true}}, 0, 0
	cmd := b.command(r, bin, "master", "Measure how many tasks a master handles, and how quickly", func(ctx context.Context) ([]figure, error) {
		l, err := b.start(ctx)
		if err != nil {
			return nil, err
		}
		progress("launching %d tasks a second", b.rate)
		latency, err := l.steady(ctx, b.rate, b.length)
		if err != nil {
			return nil, err
		}
		rate, master, own, err := b.flood(ctx, l, tasks, perAccept)
		return []figure{
			{"tasks_per_second", "1/s", rate, ""},
			{"master_cpu_us_per_task", "µs", master, ""},
			{"load_cpu_us_per_task", "µs", own, ""},
			{"accept_to_running_ms", "ms", latency, "p99 10; with opa 20"},
		}, err
	})
	b.addFlags(cmd)
	countFlag(cmd, &tasks, "tasks", 200_000, "number of tasks to launch as fast as possible")
	countFlag(cmd, &perAccept, "per-accept", defaultPerAccept, "how many of them each ACCEPT has")
	return cmd
}
