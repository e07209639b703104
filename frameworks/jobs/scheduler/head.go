package scheduler

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// withHeadToken gives a job that starts workers (a head) the token, CA and variables for calling the API. The job's own variables win.
func (t *Team) withHeadToken(l placement.Launch, info *mesos.TaskInfo) *mesos.TaskInfo {
	spec := &l.Version.Spec
	if !spec.IsHead() {
		return info
	}
	schedulers := t.schedulersFor(l.Instance.Address)
	if info.Container == nil {
		info.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum()}
	}
	mount := func(path string, content []byte) string {
		path = headPath(&spec.Task, path)
		info.Container.Volumes = append(info.Container.Volumes, file(path, secretValue(content)))
		return path
	}
	token := job.HeadToken{Team: t.Name, Task: l.Instance.ID}.Sign(t.State())
	added := map[string]string{
		"MEZZO_SCHEDULER": schedulers, "MEZZO_TEAM": t.Name,
		"MEZZO_DISPATCHES": strings.Join(spec.Task.Dispatches, ","),
		"MEZZO_TOKEN_FILE": mount(job.HeadTokenFile, []byte(token)),
	}
	if followsSchedulers(&spec.Task) {
		added["MEZZO_SCHEDULER_FILE"] = mount(job.HeadSchedulersFile, []byte(schedulers))
	}
	if len(t.CA) > 0 {
		added["MEZZO_CA_FILE"] = mount(job.HeadCAFile, t.CA)
	}
	env := info.Command.Environment
	for _, v := range env.Variables {
		delete(added, v.GetName())
	}
	for _, name := range slices.Sorted(maps.Keys(added)) {
		env.Variables = append(env.Variables, &mesos.Environment_Variable{Name: &name, Value: new(added[name])})
	}
	return info
}

// headPath returns where a head has one of its files. Without an image, the path stays relative to the sandbox, because
// only the agent knows where the sandbox is.
func headPath(t *job.Task, path string) string {
	if t.Image != "" {
		return "/" + path
	}
	return path
}

// schedulersFor returns the URLs at which a head on an agent reaches the schedulers, separated by commas.
func (t *Team) schedulersFor(agent string) string {
	all := t.ownURLs(agent)
	if t.Uploads != nil {
		all = append(all, t.Uploads.Peers()...)
	}
	return strings.Join(all, ",")
}

// followsSchedulers reports whether a task is a head that leaves the choice of schedulers to Mezzo.
func followsSchedulers(t *job.Task) bool {
	_, ownWay := t.Env["MEZZO_SCHEDULER"]
	return len(t.Dispatches) > 0 && !ownWay
}

// checkReach returns an error if the job starts worker jobs, but its network can't reach the scheduler's API at the given URL.
func checkReach(s *job.Spec, api string) error {
	u, err := url.Parse(api)
	_, ownWay := s.Task.Env["MEZZO_SCHEDULER"]
	if err != nil || !s.IsHead() || ownWay || len(s.Task.Networks) == 0 || !remoteauth.IsLoopback(u.Host) {
		return nil //nolint:nilerr // if the URL doesn't parse, there is no address to check
	}
	return fmt.Errorf("%w %q: a task with dispatches calls the scheduler, but that listens only on %s, as in `mezzo local`, "+
		`and the network %q can't reach it there; set networks = ["host"] in this job and its workers, `+
		"or use a cluster from `mezzo cluster init`, which can have a single machine",
		job.ErrInvalid, s.Name, u.Host, s.Task.Networks[0])
}

// countWorkers counts the distinct worker jobs in specs. It includes jobs that don't exist, because they also cost policy queries.
func countWorkers(specs []job.Spec) int {
	named := map[string]bool{}
	for n := range specs {
		for _, name := range specs[n].Task.Dispatches {
			named[name] = true
		}
	}
	return len(named)
}
