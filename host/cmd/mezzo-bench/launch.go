package main

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// oneByOne is the most tasks that are launched one after the other, for the latencies.
const oneByOne = 100

func newLaunch(r *report, bin *string) *cobra.Command {
	c, user := &defaultCluster{}, "root"
	cmd := &cobra.Command{
		Use: "launch", Short: "Measure task launches on one agent",
		Long: `Runs a team's batch job of /bin/true tasks, all at once, and measures their rate and the CPU time in
all processes. It does that without an image, and then with a small image that the agent already has.

To measure latency, a framework launches tasks one at a time, without an image or a network. Latency
is the time from sending ACCEPT to receiving TASK_RUNNING and TASK_FINISHED, and includes
acknowledging TASK_STARTING. As a baseline, the same program also runs in a bare fork/exec loop.`,
		Example: `  mezzo-bench launch
  mezzo-bench launch --user nobody`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c.notes = []string{"the framework's tasks run as " + user}
			return c.run(cmd.Context(), r, *bin, func(ctx context.Context) ([]figure, error) { return c.measureLaunch(ctx, user) })
		},
	}
	countFlag(cmd, &c.tasks, "tasks", 500, "how many tasks to launch at once; an agent has room for about 1,000")
	cmd.Flags().StringVar(&user, "user", user, "run the framework's tasks as this `USER`")
	return cmd
}

func (c *defaultCluster) measureLaunch(ctx context.Context, user string) ([]figure, error) {
	forks, err := forkExec(c.tasks)
	if err != nil {
		return nil, err
	}
	running, finished, err := c.launchOneByOne(ctx, user)
	if err != nil {
		return nil, err
	}
	rate, cpu, err := c.launchAtOnce(ctx, "")
	if err != nil {
		return nil, err
	}
	image, err := c.serveImage(imageSize{})
	if err != nil {
		return nil, err
	}
	imageRate, imageCPU, err := c.launchAtOnce(ctx, image)
	return []figure{
		{"tasks_per_second", "1/s", rate, ""},
		{"cpu_ms_per_task", "ms", cpu, ""},
		{"image_tasks_per_second", "1/s", imageRate, ""},
		{"image_cpu_ms_per_task", "ms", imageCPU, ""},
		{"accept_to_running_ms", "ms", quantilesOf(running), ""},
		{"accept_to_finished_ms", "ms", quantilesOf(finished), "p50 25"},
		{"fork_exec_per_second", "1/s", forks, ""},
		{"launches_per_fork_exec", "", rate / forks, ""},
	}, err
}

// launchAtOnce runs a job with all tasks. It returns their rate, and the milliseconds of CPU time for each, including its cleanup.
// The image may be empty.
func (c *defaultCluster) launchAtOnce(ctx context.Context, image string) (perSecond, cpu float64, err error) {
	spec := job.Spec{Task: job.Task{Image: image}}
	if _, err := c.jobs.runTrue(ctx, spec, 1); err != nil { // pulls the image, and sets up the team's network
		return 0, 0, err
	}
	before, err := c.settledCPU(ctx)
	if err != nil {
		return 0, 0, err
	}
	took, err := c.jobs.runTrue(ctx, spec, c.tasks)
	if err != nil {
		return 0, 0, err
	}
	after, err := c.settledCPU(ctx)
	return float64(c.tasks) / took, (after - before) * 1000 / float64(c.tasks), err
}

// settledCPU waits until the agent has cleaned up after its tasks, and returns the seconds of CPU time that the cluster has used.
func (c *defaultCluster) settledCPU(ctx context.Context) (float64, error) {
	if err := cmp.Or(c.awaitDisconnected(ctx), backoff.Sleep(ctx, 500*time.Millisecond)); err != nil {
		return 0, err
	}
	return cpuOfOthers()
}

func (c *defaultCluster) launchOneByOne(ctx context.Context, user string) (running, finished []time.Duration, err error) {
	s, err := c.subscribe(ctx, user)
	if err != nil {
		return nil, nil, err
	}
	for i := range min(oneByOne, c.tasks) {
		r, f, err := launchOne(ctx, s, fmt.Sprintf("one-%d", i))
		if err != nil {
			return nil, nil, err
		}
		running, finished = append(running, r), append(finished, f)
	}
	return running, finished, s.close(ctx)
}

// forkExec runs the tasks' program in a bare loop.
func forkExec(n int) (perSecond float64, err error) {
	start := time.Now()
	for range n {
		if err := exec.Command("/bin/true").Run(); err != nil {
			return 0, err
		}
	}
	return float64(n) / time.Since(start).Seconds(), nil
}

// launchOne launches a task, and returns the times from ACCEPT to TASK_RUNNING and to TASK_FINISHED.
func launchOne(ctx context.Context, s *testScheduler, id string) (running, finished time.Duration, err error) {
	offer, err := s.offer(ctx, taskCPUs)
	if err != nil {
		return 0, 0, err
	}
	sent := time.Now()
	if err := s.launch(ctx, offer, []*mesos.TaskInfo{task(id, "/bin/true", offer)}); err != nil {
		return 0, 0, err
	}
	if err := s.awaitAll(ctx, 1, mesos.TaskState_TASK_RUNNING); err != nil {
		return 0, 0, err
	}
	running = s.updated.Sub(sent)
	err = s.awaitAll(ctx, 1, mesos.TaskState_TASK_FINISHED)
	return running, s.updated.Sub(sent), err
}
