package main

import (
	"cmp"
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
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A replay ends when the tasks have asked for finalDemand percent of the GPUs. Below lightDemand, even the largest tasks should fit.
const finalDemand, lightDemand = 130, 80

// replay places the tasks of a trace one at a time, as in "Beware of Fragmentation" (Weng and others, USENIX ATC 2023). No task ends.
type replay struct {
	masters

	every, teams      int
	seed              uint64
	services, roundUp bool
	curveFile         string
	machines, tasks   []traceSize
	launches          launchLog
}

type placedTask struct {
	traceSize

	team string
}

func newTrace(r *report, bin *string) *cobra.Command {
	p := &replay{masters: masters{timeout: 4 * time.Hour}}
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
	cmd.Flags().Uint64Var(&p.seed, "seed", 1, "seed for drawing the tasks")
	cmd.Flags().BoolVar(&p.services, "services", false, "submit services instead of batch jobs")
	cmd.Flags().BoolVar(&p.roundUp, "whole-gpus", false, "give a whole GPU to each task that asks for a part; it still counts as the part")
	cmd.Flags().StringVar(&p.curveFile, "curve", os.DevNull, "CSV file that gets the demand and the allocation after each task")
	return cmd
}

func (p *replay) measure(ctx context.Context) ([]figure, error) {
	if err := p.startMachines(ctx); err != nil {
		return nil, err
	}
	var teams strings.Builder
	for n := range p.teams {
		fmt.Fprintf(&teams, "team %[1]q {\nrole = %[1]q\nuser = \"root\"\n}\n", p.teamOf(n))
	}
	account := leader.Config{Masters: p.agent.Masters}
	return p.all[0].withTeams(ctx, account, teams.String(), p.teamOf(0), func(s jobScheduler) ([]figure, error) { return p.run(ctx, s) })
}

// teamOf returns the team that gets the nth task.
func (p *replay) teamOf(n int) string { return fmt.Sprint("team-", n%p.teams) }

func hostOf(machine int) string { return fmt.Sprint("machine-", machine) }

// startMachines registers a simulated agent for each machine.
func (p *replay) startMachines(ctx context.Context) error {
	p.launches.byHost, p.crowd.OnLaunch = map[string][]*mesos.TaskInfo{}, p.launches.add
	parts := []*mesos.Attribute{{Name: new(gpupart.Attribute), Type: mesos.Value_TEXT.Enum(), Text: &mesos.Value_Text{Value: new("true")}}}
	for n, m := range p.machines {
		info := &mesos.AgentInfo{Hostname: new(hostOf(n)), Attributes: parts, Resources: []*mesos.Resource{
			framework.Scalar("cpus", float64(m.milliCPUs)/1000),
			framework.Scalar("mem", float64(m.memMiB)),
			framework.Scalar("gpus", float64(m.milliGPUs/wholeGPU)),
		}}
		if err := p.crowd.Add(ctx, crowd.Registration(n, info), p.listeners, crowd.Direct("tcp", p.listeners[0])); err != nil {
			return err
		}
	}
	return p.crowd.Registered(ctx, 0)
}

func (p *replay) run(ctx context.Context, s jobScheduler) ([]figure, error) {
	curve, err := os.Create(p.curveFile)
	if err != nil {
		return nil, err
	}
	defer curve.Close()
	fmt.Fprintln(curve, "demand_percent,allocated_percent")
	random := rand.New(rand.NewPCG(p.seed, 0)) //nolint:gosec // the seed must repeat the draw
	onePercent := float64(totalGPUs(p.machines)) / 100
	placed := map[string]placedTask{} // by task ID
	var drawn, large, largePlaced int
	var demand, allocated float64
	began, cpu := time.Now(), p.countCPU()
	for ; demand < finalDemand; drawn++ {
		task := p.tasks[random.IntN(len(p.tasks))]
		s.UseTeam(p.teamOf(drawn))
		id, err := s.placeOrStop(ctx, p.specOf(drawn, task))
		if err != nil {
			return nil, fmt.Errorf("place task %d at a demand of %.1f%%: %w", drawn, demand, err)
		}
		if task.milliGPUs == 8*wholeGPU && demand < lightDemand {
			large++
			if id != "" {
				largePlaced++
			}
		}
		demand += float64(task.milliGPUs) / onePercent
		if id != "" {
			placed[id] = placedTask{task, p.teamOf(drawn)}
			allocated += float64(task.milliGPUs) / onePercent
		}
		if _, err := fmt.Fprintf(curve, "%.3f,%.3f\n", demand, allocated); err != nil {
			return nil, err
		}
		if drawn%200 == 199 {
			progress("%d tasks: %.1f%% of the GPUs asked for, %.1f%% allocated", drawn+1, demand, allocated)
		}
	}
	took := time.Since(began)
	master, _ := cpu()
	own, cpuErr := cpuTime(s.process.Process.Pid)
	return []figure{
		{"gpus_allocated_percent", "%", allocated, ""},
		{"tasks_drawn", "", drawn, ""},
		{"tasks_placed", "", len(placed), ""},
		{"early_8_gpu_tasks_drawn", "while demand is under 80%", large, ""},
		{"early_8_gpu_tasks_placed", "", largePlaced, ""},
		{"replay_seconds", "s", took.Seconds(), ""},
		{"scheduler_cpu_seconds", "s", own, ""},
		{"master_cpu_seconds", "s", master, ""},
	}, cmp.Or(p.launches.check(p.machines, placed), cpuErr)
}

func (p *replay) specOf(n int, task traceSize) job.Spec {
	spec := job.Spec{Name: fmt.Sprint("task-", n), Type: job.Batch, Task: job.Task{
		Command: "serve", CPUs: float64(task.milliCPUs) / 1000, Mem: float64(task.memMiB), GPUs: (task.milliGPUs + wholeGPU - 1) / wholeGPU,
	}}
	if task.milliGPUs < wholeGPU && !p.roundUp {
		spec.Task.GPUs, spec.Task.GPUFraction = 0, float64(task.milliGPUs)/wholeGPU
	}
	if p.services {
		spec.Type, spec.Update = job.Service, &job.Update{HealthyFor: "0s"}
	}
	return spec
}

// placeOrStop submits a job with one instance, and returns the task's ID once the task runs. If the scheduler says that no agent fits,
// placeOrStop purges the job and returns "". That answer is final even if the scheduler's list of agents is old, because no task ends.
func (s jobScheduler) placeOrStop(ctx context.Context, spec job.Spec) (string, error) {
	if err := s.Post(ctx, "/v1/jobs", job.Submission{Jobs: []job.Spec{spec}}, new(any)); err != nil {
		return "", err
	}
	for began := time.Now(); ; {
		var status api.Status
		if err := s.Get(ctx, "/v1/jobs/"+spec.Name, &status); err != nil {
			return "", err
		}
		switch launched := len(status.Instances) > 0; {
		case len(status.Ended) > 0:
			return "", fmt.Errorf("the task has ended: %s", status.Ended[0].Message)
		case launched && status.Instances[0].Phase == job.Running:
			return status.Instances[0].ID, nil
		case !launched && strings.HasPrefix(status.Waiting, "no agent fits"):
			return "", s.Post(ctx, "/v1/jobs", job.Submission{Stop: []string{spec.Name}, Purge: true}, new(any))
		case time.Since(began) > 2*time.Minute:
			return "", fmt.Errorf("the task neither runs nor is refused after two minutes: %s", status.Waiting)
		}
		if err := backoff.Sleep(ctx, 3*time.Millisecond+time.Since(began)/8); err != nil {
			return "", err
		}
	}
}
