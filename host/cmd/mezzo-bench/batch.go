package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// runBatch runs a batch job, and returns how many seconds it takes to succeed.
func (s jobScheduler) runBatch(ctx context.Context, spec job.Spec) (float64, error) {
	began := time.Now()
	spec.Name, spec.Type = "bench", job.Batch
	err := s.Post(ctx, "/v1/jobs", job.Submission{Jobs: []job.Spec{spec}}, new(any))
	for status := new(api.Status); err == nil && status.LastRun().Phase != job.Succeeded; {
		status = new(api.Status)
		err = cmp.Or(backoff.Sleep(ctx, 50*time.Millisecond), s.Get(ctx, "/v1/jobs/"+spec.Name+"?brief", status))
		if f := status.LastFailure; f != nil {
			err = fmt.Errorf("instance %d has failed: %s", f.Index, f.Message)
		}
	}
	return time.Since(began).Seconds(), err
}

func newArray(r *report, bin *string) *cobra.Command {
	b, count, parallel := &busyMaster{masters: masters{defaults: true}, frameworks: 10}, 0, 0
	cmd := b.command(r, bin, "array", "Measure how fast the job scheduler runs an array, and compare with `master`", func(ctx context.Context) ([]figure, error) {
		if err := b.startAgents(ctx, &b.crowd, 0, b.agents); err != nil {
			return nil, err
		}
		var rate float64
		figures, err := b.all[0].withJobs(ctx, b.secret, func(s jobScheduler) ([]figure, error) {
			progress("running an array of %d", count)
			spec, cpu := job.Spec{Count: &count, MaxParallel: parallel, Task: job.Task{Command: "/bin/true", CPUs: taskCPUs, Mem: taskMem}}, b.countCPU()
			took, err := s.runBatch(ctx, spec)
			master, agents := cpu()
			own, cpuErr := cpuTime(s.process.Process.Pid)
			rate = float64(count) / took
			if err == nil { // the scheduler must not stop before it has acknowledged all ends, or the comparison would wait for them
				err = until(ctx, func() bool { return b.crowd.Tasks() == 0 })
			}
			return []figure{
				{"runs_per_second", "1/s", rate, ""},
				{"scheduler_cpu_us_per_run", "µs", 1e6 * own / float64(count), ""},
				{"master_cpu_us_per_run", "µs", 1e6 * master / float64(count), ""},
				{"agents_cpu_us_per_run", "µs", 1e6 * agents / float64(count), ""},
			}, cmp.Or(err, cpuErr)
		})
		if err != nil {
			return nil, err
		}
		l, err := b.startLoad(ctx, b.frameworks)
		if err != nil {
			return nil, err
		}
		if err := until(ctx, func() bool { return len(l.offers) >= b.agents }); err != nil {
			return nil, err
		}
		bare, master, own, err := b.flood(ctx, l, count, defaultPerAccept)
		return append(figures,
			figure{"tasks_per_second", "1/s", bare, ""},
			figure{"master_cpu_us_per_task", "µs", master, ""},
			figure{"load_cpu_us_per_task", "µs", own, ""},
			figure{"runs_per_task", "", rate / bare, "0.7"},
		), err
	})
	countFlag(cmd, &b.agents, "agents", 10_000, "number of simulated agents")
	countFlag(cmd, &count, "count", 100_000, "number of runs in the array, and of tasks in the comparison")
	countFlag(cmd, &parallel, "max-parallel", mostUnfinished, "how many run at once")
	return cmd
}
