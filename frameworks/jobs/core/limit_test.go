package core

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Each job that uses a secret gets a version with a copy of it.
func TestSecretCannotMakeHugeChange(t *testing.T) {
	t.Parallel()
	w, jobs := newWorld(t), ""
	secret := func(size int) job.Submission {
		return job.Submission{Secrets: map[string][]byte{"s": bytes.Repeat([]byte("x"), size)}}
	}
	w.done(w.Submit(secret(1)))
	for n := range 100 {
		jobs += fmt.Sprintf(`job "%d" { count = 0; task { command = "x"; secret "s" { env = "S" } } }`, n)
	}
	w.submit("%s", jobs)
	_, err := w.Submit(secret(job.MaxSize))
	w.contains(err, "100 jobs would have more than 8 MiB")
	w.equal(w.Full(), "false")

	_, err = w.Submit(secret(10 << 10))
	w.must(err)
	w.equal(w.Full(), "true")
	w.step()
	w.equal(fmt.Sprint(w.Full(), w.state.Job("99").Stable), "false 2")
}

func TestOnlyAddressesAreStoredAsAddresses(t *testing.T) {
	w := deployed(t, "")
	id, long := sorted(w.tasks)[0].Instance.ID, strings.Repeat("x", 1<<20)
	for _, c := range [][2]string{{long, ""}, {"10.0.0.1", "10.0.0.1"}, {"fd00::1", "fd00::1"}, {"fd00::2%" + long, "fd00::1"}} {
		w.Update(&mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &id}, State: mesos.TaskState_TASK_RUNNING.Enum(),
			ContainerStatus: &mesos.ContainerStatus{NetworkInfos: []*mesos.NetworkInfo{{IpAddresses: []*mesos.NetworkInfo_IPAddress{{IpAddress: &c[0]}}}}},
		})
		w.equal(fmt.Sprintf("%.50s", w.instances[id].IP), c[1])
	}
}

// Ports, checks and updates make instances take more memory than their number says.
func TestJobsAndInstancesShareMemory(t *testing.T) {
	t.Parallel()
	ports := ""
	for n := range 32 {
		ports += fmt.Sprintf(`; port "p%061d" {}`, n)
	}
	spec := func(name, task, more string) string {
		return fmt.Sprintf(`job %q { count = 10000; task { command = "x"%s } %s }`, name, task, more)
	}
	const port, twice = `; port "http" {}`, "update { max_surge = 10000 }"
	for _, text := range []string{spec("a", ports, ""), spec("a", port, twice) + spec("b", port, twice)} {
		w := newWorld(t)
		_, err := w.Submit(w.parse(text))
		w.contains(err, "a team can have 64 MiB")
	}
	newWorld(t).submit("%s", spec("a", port, "")+spec("b", port, "")+spec("c", port, ""))
}
