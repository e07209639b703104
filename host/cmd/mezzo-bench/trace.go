package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/host/sim/crowd"
	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A replay ends once the tasks have asked for finalDemand percent of the GPUs. As long as the demand is below
// lightDemand percent, even the largest task should fit.
const finalDemand, lightDemand = 130, 80

// replay places the tasks of a trace one at a time, as in "Beware of Fragmentation" (Weng and others, USENIX ATC 2023). No task ends.
type replay struct {
	masters

	every, teams, atOnce int
	seed                 uint64
	services             bool
	curveFile            string
	machines, tasks      []traceSize
	// launches gets each task that an agent launches.
	launches chan traceLaunch
}

// traceJob is a task that was drawn at random from the trace.
type traceJob struct {
	name   string
	size   traceSize
	placed bool
}

type traceLaunch struct {
	machine *traceMachine
	task    *mesos.TaskInfo
}

func newTrace(r *report, bin *string) *cobra.Command {
	p := &replay{masters: masters{timeout: 4 * time.Hour}, launches: make(chan traceLaunch, 16)}
	cmd := p.command(r, bin, "trace NODES TASKS", "Measure how tightly the job scheduler packs the tasks of a GPU cluster's trace", p.measure)
	cmd.Long = `Draws tasks at random until they ask for 130% of the GPUs, and submits them one at a time. No task ends, and a
task that doesn't fit is stopped. Both files are CSV with a header. NODES needs the columns cpu_milli, memory_mib
and gpu. TASKS needs cpu_milli, memory_mib, num_gpu and gpu_milli (thousandths of each GPU).`
	cmd.Args = cobra.ExactArgs(2)
	cmd.PreRunE = func(_ *cobra.Command, files []string) (err error) {
		if p.machines, err = readMachines(files[0], p.every); err != nil {
			return err
		}
		p.agents = len(p.machines)
		p.tasks, err = readTasks(files[1])
		return err
	}
	countFlag(cmd, &p.every, "every", 1, "use only every Nth machine")
	countFlag(cmd, &p.teams, "teams", 1, "number of teams that the tasks are dealt to; a team can have 2,000 jobs")
	countFlag(cmd, &p.atOnce, "at-once", 1, "number of tasks that a team submits together; more is faster, but departs from the method")
	cmd.Flags().Uint64Var(&p.seed, "seed", 1, "seed for drawing the tasks")
	cmd.Flags().BoolVar(&p.services, "services", false, "submit services instead of batch jobs")
	cmd.Flags().StringVar(&p.curveFile, "curve", os.DevNull, "CSV file that gets the demand and the allocation after each task")
	return cmd
}

func (p *replay) measure(ctx context.Context) ([]figure, error) {
	if err := p.startMachines(ctx); err != nil {
		return nil, err
	}
	teams := []string{"bench"}
	var blocks []string
	for n := 1; n < p.teams; n++ {
		teams = append(teams, fmt.Sprint("team-", n))
		blocks = append(blocks, fmt.Sprintf("team %[1]q {\nrole = %[1]q\nuser = \"root\"\n}\n", teams[n]))
	}
	return p.all[0].withJobs(ctx, "", func(s jobScheduler) ([]figure, error) { return p.run(ctx, s, teams) }, blocks...)
}

// startMachines registers a simulated agent for each machine.
func (p *replay) startMachines(ctx context.Context) error {
	byHost := map[string]*traceMachine{}
	p.crowd.OnLaunch = func(host string, task *mesos.TaskInfo) { p.launches <- traceLaunch{byHost[host], task} }
	parts := []*mesos.Attribute{{Name: new(gpupart.Attribute), Type: mesos.Value_TEXT.Enum(), Text: &mesos.Value_Text{Value: new("true")}}}
	for n, m := range p.machines {
		info := &mesos.AgentInfo{Hostname: new(fmt.Sprint("machine-", n)), Attributes: parts, Resources: []*mesos.Resource{
			framework.Scalar("cpus", float64(m.milliCPUs)/1000), framework.Scalar("mem", float64(m.memMiB)),
			framework.Scalar("gpus", float64(m.milliGPUs/wholeGPU)),
		}}
		byHost[info.GetHostname()] = &traceMachine{free: m, shared: map[string]int{}}
		if err := p.crowd.Add(ctx, crowd.Registration(n, info), p.listeners, crowd.Direct("tcp", p.listeners[0])); err != nil {
			return err
		}
	}
	return p.crowd.Registered(ctx, 0)
}

func (p *replay) run(ctx context.Context, s jobScheduler, teams []string) ([]figure, error) {
	random := rand.New(rand.NewPCG(p.seed, 0)) //nolint:gosec // the same seed must produce the same tasks
	var drawn []*traceJob
	for missing := totalGPUs(p.machines) * finalDemand / 100; missing > 0; {
		size := p.tasks[random.IntN(len(p.tasks))]
		drawn = append(drawn, &traceJob{name: fmt.Sprintf("task-%06d", len(drawn)), size: size})
		missing -= size.milliGPUs
	}
	for n := 0; n < len(drawn); n += p.atOnce {
		if n%200 < p.atOnce {
			progress("placing task %d of %d", n+1, len(drawn))
		}
		s.UseTeam(teams[n/p.atOnce%len(teams)])
		if err := p.placeOrStop(ctx, s, drawn[n:min(n+p.atOnce, len(drawn))]); err != nil {
			return nil, fmt.Errorf("place %s: %w", drawn[n].name, err)
		}
	}
	return p.summarize(drawn)
}

// summarize returns a replay's results. It also writes a CSV file of GPU allocation against demand.
func (p *replay) summarize(drawn []*traceJob) ([]figure, error) {
	onePercent := float64(totalGPUs(p.machines)) / 100
	curve := []byte("demand_percent,allocated_percent\n")
	var demand, allocated float64
	large := map[bool]int{} // counts the 8-GPU tasks that came before demand reached lightDemand, by whether they were placed
	for _, j := range drawn {
		if j.size.milliGPUs == 8*wholeGPU && demand < lightDemand {
			large[j.placed]++
		}
		demand += float64(j.size.milliGPUs) / onePercent
		if j.placed {
			allocated += float64(j.size.milliGPUs) / onePercent
		}
		curve = fmt.Appendf(curve, "%.3f,%.3f\n", demand, allocated)
	}
	return []figure{
		{"gpus_allocated_percent", "%", allocated, ""},
		{"early_8_gpu_tasks_drawn", "while demand is under 80%", large[true] + large[false], ""},
		{"early_8_gpu_tasks_placed", "", large[true], ""},
	}, os.WriteFile(p.curveFile, curve, 0o600)
}

func (p *replay) specOf(j *traceJob) job.Spec {
	task := job.Task{Command: "serve", CPUs: float64(j.size.milliCPUs) / 1000, Mem: float64(j.size.memMiB)}
	task.GPUs, task.GPUFraction = j.size.milliGPUs/wholeGPU, float64(j.size.milliGPUs%wholeGPU)/wholeGPU
	if p.services {
		return job.Spec{Name: j.name, Task: task, Update: &job.Update{HealthyFor: "0s"}}
	}
	return job.Spec{Name: j.name, Task: task, Type: job.Batch}
}

// placeOrStop submits jobs with one instance each, and returns once each job has been launched or stopped.
func (p *replay) placeOrStop(ctx context.Context, s jobScheduler, jobs []*traceJob) error {
	var submission job.Submission
	waiting := map[string]*traceJob{}
	for _, j := range jobs {
		submission.Jobs, waiting[j.name] = append(submission.Jobs, p.specOf(j)), j
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute) // a timeout fails the replay; it never counts as "the task doesn't fit"
	defer cancel()
	err := s.Post(ctx, "/v1/jobs", submission, new(any))
	for pause := time.Duration(0); err == nil && len(waiting) > 0; pause = 200 * time.Millisecond {
		select {
		case l := <-p.launches:
			name, _, _ := strings.Cut(l.task.GetTaskId().GetValue(), ".")
			err = l.machine.take(l.task, waiting[name])
			delete(waiting, name)
		case <-time.After(pause):
			err = s.stopUnfit(ctx, waiting)
		}
	}
	if err != nil || p.teams == 1 {
		return err
	}
	// Wait until the team has declined its offers, so that the next team's choice doesn't depend on timing.
	var metrics map[string]float64
	return until(ctx, func() bool {
		return p.client.GetJSON(ctx, nil, "/metrics/snapshot", &metrics) == nil && metrics["master/outstanding_offers"] == 0
	})
}

// stopUnfit purges each job whose status says that no agent fits, and removes the job from the waiting map. Tasks never
// end in a replay, so such a job won't fit later either, even if the scheduler's list of agents is stale.
func (s jobScheduler) stopUnfit(ctx context.Context, waiting map[string]*traceJob) error {
	var unfit []string
	for name := range waiting {
		var status api.Status
		if err := s.Get(ctx, "/v1/jobs/"+name+"?brief", &status); err != nil {
			return err
		}
		if strings.HasPrefix(status.Waiting, "no agent fits") {
			unfit = append(unfit, name)
			delete(waiting, name)
		}
	}
	if len(unfit) == 0 {
		return nil
	}
	return s.Post(ctx, "/v1/jobs", job.Submission{Stop: unfit, Purge: true}, new(any))
}
