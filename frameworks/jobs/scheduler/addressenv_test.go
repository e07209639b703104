package scheduler

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestNoAddressEnv(t *testing.T) {
	t.Parallel()
	own := job.Task{Ports: []job.Port{{Name: "http"}}, EnvAliases: map[string]string{"AGENT": "HOST"}, Env: map[string]string{"PORTS": "mine"}}
	launched := task{&own, &job.Instance{Host: "m1", Ports: []job.BoundPort{{Name: "http", Number: 31000}}}, &job.Version{}}
	for _, own.NoAddressEnv = range []bool{false, true} {
		env := launched.environment()
		for _, name := range []string{"HOST", "PORT", "PORT0", "PORT_HTTP"} {
			if _, set := env[name]; set == own.NoAddressEnv {
				t.Errorf("with no_address_env = %t, %s is %q", own.NoAddressEnv, name, env[name])
			}
		}
		if env["AGENT"] != "m1" || env["PORTS"] != "mine" {
			t.Errorf("the job's own variables are missing from %v", env)
		}
	}
}
