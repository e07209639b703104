//go:build linux

package hostile

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	launchContainer = "LAUNCH_CONTAINER"
	launchSession   = "LAUNCH_NESTED_CONTAINER_SESSION"
	asRoot          = `"command":{"value":"sleep 1000","user":"root"}`
)

// Nobody gets into the containers of others or gains rights in their own, whatever an agent's configuration leaves out.
func TestEnterContainers(t *testing.T) {
	t.Parallel()
	for _, lacks := range []string{"nothing", "authorizer", "authentication"} {
		t.Run(lacks, func(t *testing.T) {
			c := configure(t, cluster.Site{})
			a := c.Agents[0]
			if c.Site.AgentAuthorizer = lacks != "authorizer"; lacks == "authentication" {
				c.Site.Agent = ""
			}
			cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
			c.Start()
			b := newBystander(t, c)
			victim, proxy := b.framework.ContainerOf("bystanders-task"), c.Address+"/agents/"+b.status.GetAgentId().GetValue()
			own, token := mallorysExecutor(t, c)
			admin := cluster.AgentAPI{T: t, Address: proxy, Header: c.Site.Operator.Header()}
			admin.Must(cluster.ContainerCall(launchContainer, own+".admins", cluster.Running("sleep 1000")), 200, "")
			admin.Open(cluster.ContainerCall(launchSession, own+".shell", cluster.Running("sleep 1000")))
			admin.Must(cluster.ContainerCall(launchContainer, own+".port", cluster.Running("true"), // it could outlive the task with the port
				`"resources":[{"name":"ports","type":"RANGES","ranges":{"range":[{"begin":31000,"end":31000}]}}]`), 400, "but it has only")
			executor := cluster.AgentAPI{T: t, Address: a.Address, Header: []string{"Authorization", "Bearer " + token}}
			for i, api := range []cluster.AgentAPI{{T: t, Address: a.Address, Header: mallory.Header()}, {T: t, Address: proxy, Header: mallory.Header()}, executor} {
				mustKeepOut(api, victim, own+".admins", own+".shell")
				mustGainNothing(api, own)
				if i == 0 && lacks == "authentication" {
					continue
				}
				child := fmt.Sprint(own, ".", i)
				api.Must(cluster.ContainerCall(launchSession, child+"s", cluster.Running("id -un")), 200, "bm9ib2R5Cg==") // nobody
				if lacks == "authorizer" && api.Address != proxy {
					api.Must(cluster.ContainerCall(launchContainer, child, cluster.Running("true")), 403, "no authorizer")
				} else {
					api.Must(cluster.ContainerCall(launchContainer, child, cluster.Running("test $(id -un) = nobody")), 200, "")
					api.Must(cluster.ContainerCall("WAIT_CONTAINER", child), 200, `"exit_status":0`)
				}
			}
			executor.Must(`{"type":"GET_STATE"}`, 403, "only for the containers")
			if r := cluster.Ask(t, http.MethodGet, a.Address, "/state", "", nil, executor.Header...); r.Status != 401 && lacks != "authentication" {
				t.Errorf("/state with an executor's token: %d", r.Status)
			}
			executor.Header[1] = executor.Header[1][:len(executor.Header[1])-8] + "AAAAAAAA"
			executor.Must(cluster.ContainerCall("WAIT_CONTAINER", own+".2"), 401, "")
			b.unharmed()
		})
	}
}

// An administrator may run other people's code in an executor that isn't root. Its token doesn't give that code the administrator's rights.
func TestExecutorOfAdministrator(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	f := cluster.Subscribe(t, c, as(c.Site.Operator))
	p := f.Puppet(c.Agents[0], "e")
	p.Run()
	own, call := f.ContainerOf("e"), cluster.ContainerCall
	admin := cluster.AgentAPI{T: t, Address: c.Agents[0].Address, Header: c.Site.Operator.Header()}
	executor := cluster.AgentAPI{T: t, Address: admin.Address, Header: []string{"Authorization", "Bearer " + p.Token}}
	executor.Must(call(launchContainer, own+".x", asRoot), 403, "doesn't run as root") // whatever the policies say
	mustGainNothing(executor, own)
	for _, user := range []string{"root", "daemon"} {
		command := fmt.Sprintf(`"command":{"value":"sleep 1000","user":%q}`, user)
		executor.Must(call(launchContainer, own+"."+user, command), 403, "")
		admin.Must(call(launchContainer, own+"."+user, command), 200, "")
		executor.Must(call(launchSession, own+"."+user+".x", cluster.Running("true")), 403, "")
		executor.Must(cluster.InputRecords(own+"."+user), 403, "")
	}
	// A session would get what the administrator has given these, even if it ran as the executor's user.
	for name, fields := range map[string][]string{
		"secret": {`"command":{"value":"sleep 1000","user":"root","environment":{"variables":[{"name":"PASSWORD","value":"the secret"}]}}`},
		"volume": {cluster.Running("sleep 1000"), `"container":{"type":"MESOS","volumes":[{"mode":"RO","container_path":"etc","host_path":"/etc"}]}`},
	} {
		admin.Must(call(launchContainer, own+"."+name, fields...), 200, "")
		mustKeepOut(executor, own+"."+name)
	}
	executor.Must(call(launchContainer, own+".own", cluster.Running("test $(id -un) = nobody")), 200, "")
	executor.Must(call("WAIT_CONTAINER", own+".own"), 200, `"exit_status":0`)

	// A restarted agent still knows who has launched which container.
	c.Agents[0].Kill()
	c.Restart(c.Agents[0])
	p.Subscribe()
	mustKeepOut(executor, own+".volume")
	executor.Must(call("WAIT_CONTAINER", own+".own"), 200, `"exit_status":0`)
}

// A task could read the variables and volumes of any process of its user that it sees in /proc.
func TestTaskCantSeeAdministratorsContainer(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	own, _ := mallorysExecutor(t, c)
	admin := cluster.AgentAPI{T: t, Address: c.Agents[0].Address, Header: c.Site.Operator.Header()}
	tenant := cluster.AgentAPI{T: t, Address: admin.Address, Header: mallory.Header()}
	const withSecret = `"command":{"value":"sleep 1000","environment":{"variables":[{"name":"PASSWORD","value":"secret"}]}}`
	search := func(name string, status int) {
		t.Helper()
		tenant.Must(cluster.ContainerCall(launchContainer, own+name, cluster.Running("cat /proc/[0-9]*/environ | grep -qa 'PASSWORD=[s]ecret'")), 200, "")
		tenant.Must(cluster.ContainerCall("WAIT_CONTAINER", own+name), 200, fmt.Sprintf(`"exit_status":%d`, status<<8))
	}
	admin.Must(cluster.ContainerCall(launchContainer, own+".apart", withSecret), 200, "")
	search(".first", 1)
	admin.Must(cluster.ContainerCall(launchContainer, own+".shared", withSecret, `"container":{"type":"MESOS","linux_info":{"share_pid_namespace":true}}`), 200, "")
	search(".second", 0)
}

// mallorysExecutor starts an executor, and returns its container and its token.
func mallorysExecutor(t *testing.T, c *cluster.Cluster) (container, token string) {
	f := cluster.Subscribe(t, c, as(mallory))
	f.Launch(cluster.Shell("task", `echo ${PWD##*/} $MESOS_EXECUTOR_AUTHENTICATION_TOKEN; sleep 1000`, func(t *mesos.TaskInfo) {
		t.Executor, t.Command = &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: new("x")}, Command: t.Command, Resources: t.Resources}, nil
		t.Resources = append(t.Resources, &mesos.Resource{Name: new("ports"), Type: mesos.Value_RANGES.Enum(), Ranges: &mesos.Value_Ranges{
			Range: []*mesos.Value_Range{{Begin: new(uint64(31000)), End: new(uint64(31000))}},
		}})
	}))
	cluster.Eventually(t, "the executor prints its token", func() error {
		r := cluster.Ask(t, http.MethodGet, c.Agents[0].Address, "/files/download?path="+f.SandboxPath("x", "stdout"), "", nil, mallory.Header()...)
		if r.Status != http.StatusOK {
			return errors.New(r.Body)
		}
		_, err := fmt.Sscan(r.Body, &container, &token)
		return err
	})
	return container, token
}

func mustKeepOut(api cluster.AgentAPI, containers ...string) {
	for _, name := range containers {
		for _, kind := range []string{launchContainer, "LAUNCH_NESTED_CONTAINER", launchSession} {
			api.Must(cluster.ContainerCall(kind, name+".x", `"command":{"value":"true","user":"nobody"}`), 403, "")
		}
		for _, kind := range []string{"KILL_CONTAINER", "WAIT_CONTAINER", "REMOVE_CONTAINER", "ATTACH_CONTAINER_OUTPUT"} {
			api.Must(cluster.ContainerCall(kind, name), 403, "")
		}
		api.Must(cluster.InputRecords(name), 403, "")
	}
}

func mustGainNothing(api cluster.AgentAPI, own string) {
	call, command := cluster.ContainerCall, cluster.Running("true")
	api.Must(call(launchContainer, own+".x", asRoot), 403, "")
	api.Must(call(launchSession, own+".x", asRoot), 403, "")
	const resources = `"resources":[{"name":"cpus","type":"SCALAR","scalar":{"value":0.1}},{"name":"mem","type":"SCALAR","scalar":{"value":32}}]`
	api.Must(call(launchContainer, "alone", command, resources), 403, "")
	for _, more := range []string{
		`"volumes":[{"mode":"RW","container_path":"etc","host_path":"/etc"}]`, `"linux_info":{"effective_capabilities":{"capabilities":["SYS_ADMIN"]}}`,
		`"linux_info":{"share_cgroups":false}`,
	} {
		api.Must(call(launchContainer, own+".x", command, resources, `"container":{"type":"MESOS",`+more+`}`), 403, "")
	}
}
