package scheduler

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// onLoopback describes a scheduler that listens on loopback, so only the agent on the same machine can reach it.
var onLoopback = Names{Public: true, Servers: func(agent string) []netip.AddrPort {
	if agent != "127.0.0.1" {
		return nil
	}
	return []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:5055")}
}}

func TestAgentWithoutNamesIsLoggedOnce(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	team := &Team{Names: onLoopback, Log: slog.New(slog.NewTextHandler(&log, nil))}
	for range 2 {
		team.withNames(placement.Launch{Version: &job.Version{}, Instance: job.Instance{Address: "192.0.2.9"}}, &mesos.TaskInfo{})
	}
	if strings.Count(log.String(), "task_dns_listen") != 1 {
		t.Errorf("the log is %q", &log)
	}
}

func TestWhichGangsLackNames(t *testing.T) {
	t.Parallel()
	networks := job.Task{Networks: []string{"training"}}
	for n, c := range []struct {
		names Names
		spec  job.Spec
		agent string
		want  bool
	}{
		{onLoopback, job.Spec{Gang: true, Task: networks}, "192.0.2.9", true},
		{Names{}, job.Spec{Gang: true, Task: networks}, "127.0.0.1", true},
		{onLoopback, job.Spec{Gang: true, Task: networks}, "127.0.0.1", false},
		{Names{}, job.Spec{Gang: true}, "192.0.2.9", false},
		{Names{}, job.Spec{Task: networks}, "192.0.2.9", false},
	} {
		got := (&Team{Names: c.names}).NameProblem(&c.spec, []*job.Instance{{Address: "127.0.0.1"}, {Address: c.agent}})
		if strings.Contains(got, "task_dns_listen") != c.want {
			t.Errorf("case %d: got %q", n, got)
		}
	}
}

// A job must not set MEZZO_DNS, because the agent would assume that the scheduler set it. The test includes a secret
// whose variable name contains "=", because stored jobs can still have such secrets.
func TestJobsSendNoTicketsOfTheirOwn(t *testing.T) {
	t.Parallel()
	const ticket = "team.mezzo KEY 127.0.0.1:5055"
	for name, own := range map[string]job.Task{
		"env":              {Env: map[string]string{"MEZZO_DNS": ticket}},
		"alias":            {EnvAliases: map[string]string{"MEZZO_DNS": "HOST"}},
		"secret":           {Secrets: []job.Secret{{Name: "s", Env: "MEZZO_DNS"}}},
		"secret with =":    {Secrets: []job.Secret{{Name: "s", Env: "MEZZO_DNS=x"}}},
		"docker parameter": {Image: "box", DockerParameters: []string{"env=MEZZO_DNS=" + ticket, "e=MEZZO_DNS=" + ticket}},
	} {
		l := placement.Launch{Version: &job.Version{Spec: job.Spec{Task: own}}, Instance: job.Instance{Address: "127.0.0.1"}}
		info := (&Team{Names: Names{Servers: onLoopback.Servers}}).withNames(l, describe(l, resource.Resources{}, "", ""))
		if strings.Contains(info.String(), "MEZZO_DNS") {
			t.Errorf("%s: the task is %v", name, info)
		}
	}
}
