package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// jobScheduler is the job scheduler in its own process.
type jobScheduler struct {
	*api.Client

	process *exec.Cmd
}

// withJobs runs a job scheduler while something is measured. With a secret, it signs in as the team.
// The scheduler's client uses the team "bench". others are the blocks of further teams.
func (c *cluster) withJobs(ctx context.Context, secret string,
	measure func(jobScheduler) ([]figure, error), others ...string,
) ([]figure, error) {
	ports, err := freePorts(1)
	account, settings, secretFile := leader.Config{Masters: []string{c.master}}, `user = "root"`, filepath.Join(c.dir, "jobs.secret")
	if secret != "" {
		account.Principal, account.Secret = team, secret
		settings = fmt.Sprintf("role = %q\nprincipal = %q\nsecret_file = %q", teamRole, team, secretFile)
	}
	login, loginErr := leader.New(account)
	if err := cmp.Or(err, loginErr, os.WriteFile(secretFile, []byte(secret), 0o600)); err != nil {
		return nil, err
	}
	config := filepath.Join(c.dir, "jobs.hcl")
	text := fmt.Sprintf("data_dir = %q\nlisten = %q\nmasters = [%q]\nteam \"bench\" {\n%s\n}\n", filepath.Join(c.dir, "jobs"), ports[0], c.master, settings)
	s := jobScheduler{process: exec.Command(filepath.Join(c.bin, "mezzo"), "job", "scheduler", config)}
	s.Client, err = api.NewClient(login, ports, "bench")
	if err := cmp.Or(err, os.WriteFile(config, []byte(text+strings.Join(others, "")), 0o600)); err != nil {
		return nil, err
	}
	if err := s.process.Start(); err != nil {
		return nil, err
	}
	defer func() { _, _ = s.process.Process.Kill(), s.process.Wait() }()
	if err := retry(ctx, func() error { return s.Post(ctx, "/v1/plan", job.Submission{}, new(any)) }); err != nil {
		return nil, err
	}
	return measure(s)
}

// retry calls try until it succeeds, for up to a minute.
func retry(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil || time.Since(began) > time.Minute || backoff.Sleep(ctx, 250*time.Millisecond) != nil {
			return err
		}
	}
}

// deploy submits a service, and returns how many seconds it takes until all instances serve.
func (s jobScheduler) deploy(ctx context.Context, spec job.Spec) (float64, error) {
	began := time.Now()
	err := s.Post(ctx, "/v1/jobs", job.Submission{Jobs: []job.Spec{spec}}, new(any))
	for status := (api.Status{}); err == nil && status.Deployment.Phase != job.Succeeded; {
		err = cmp.Or(backoff.Sleep(ctx, 100*time.Millisecond), s.Get(ctx, "/v1/jobs/"+spec.Name+"?brief", &status))
		if d := status.Deployment; d.Rollback || d.Phase == job.Failed {
			err = fmt.Errorf("deploy the job: %s", cmp.Or(d.Message, status.Reason))
		}
	}
	return time.Since(began).Seconds(), err
}

func newPlacement(r *report, bin *string) *cobra.Command {
	m, instances := &masters{opa: true}, 0
	cmd := m.command(r, bin, "placement", "Measure how fast the job scheduler starts a large service", func(ctx context.Context) ([]figure, error) {
		if err := m.startAgents(ctx, &m.crowd, 0, m.agents); err != nil {
			return nil, err
		}
		return m.all[0].withJobs(ctx, "", func(s jobScheduler) ([]figure, error) {
			cpu := m.countCPU()
			took, err := s.deploy(ctx, job.Spec{Name: "bench", Count: &instances, Task: job.Task{Command: "serve"}, Update: &job.Update{HealthyFor: "0s"}})
			master, agents := cpu()
			own, cpuErr := cpuTime(s.process.Process.Pid)
			return []figure{
				{"tasks", "", m.crowd.Tasks(), ""},
				{"running_seconds", "s", took, "5 for 10,000 on 1,000 agents"},
				{"scheduler_cpu_seconds", "s", own, ""},
				{"master_cpu_seconds", "s", master, ""},
				{"agents_cpu_seconds", "s", agents, ""},
			}, cmp.Or(err, cpuErr)
		})
	})
	countFlag(cmd, &m.agents, "agents", 1000, "number of simulated agents")
	countFlag(cmd, &instances, "instances", 10_000, "number of instances")
	return cmd
}
