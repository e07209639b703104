//go:build linux

package hostile

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A call that waits for a container must not keep the tasks that its executor had at the time.
func TestWaitingCallsKeepNoTasks(t *testing.T) {
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	b := newBystander(t, c)
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	p := f.Puppet(a, "e")
	p.Run()
	nested := f.ContainerOf("e") + ".slow"
	launchSlowly(t, a, nested)
	b.endures(func() {
		for round := range 18 {
			withLargeTasks(f, p, round, func() {
				ask(t, a.Address, "/api/v1", cluster.ContainerCall("ATTACH_CONTAINER_OUTPUT", nested))
			})
		}
	})
}

// The same goes for an update that waits until the framework has acknowledged earlier ones.
func TestWaitingUpdatesKeepNoTasks(t *testing.T) {
	var waiting sync.WaitGroup
	t.Cleanup(waiting.Wait) // runs after the agent has stopped
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	b := newBystander(t, c)
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf), cluster.NotAcknowledging)
	p := f.Puppet(a, "e")
	p.Run()
	update := func() { p.Update(cluster.Status("e", mesos.TaskState_TASK_RUNNING)) }
	for range 47 {
		update()
	}
	b.endures(func() {
		for round := range 18 {
			withLargeTasks(f, p, round, func() { waiting.Go(update) })
		}
	})
}

// launchSlowly launches a nested container whose download never ends, and returns the URI.
func launchSlowly(t *testing.T, a *cluster.Agent, name string) string {
	asked := make(chan struct{})
	began := sync.OnceFunc(func() { close(asked) })
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		began()
		<-t.Context().Done()
	}))
	t.Cleanup(server.Close)
	ask(t, a.Address, "/api/v1", cluster.ContainerCall(launchContainer, name, fmt.Sprintf(`"command":{"value":"true","uris":[{"value":%q}]}`, server.URL+"/file")))
	select {
	case <-asked:
	case <-time.After(cluster.Timeout):
		t.Fatal("the download didn't begin")
	}
	return server.URL + "/file"
}

// withLargeTasks gives an executor 12 MB of tasks, calls do, and ends them.
func withLargeTasks(f *cluster.Framework, p *cluster.Puppet, round int, do func()) {
	var tasks []*mesos.TaskInfo
	for i := range 3 {
		tasks = append(tasks, cluster.Shell(fmt.Sprint(round, "-", i), string(make([]byte, largeTask))))
	}
	f.LaunchIn(p.Info, tasks...)
	for range tasks {
		p.Await(executorv1.Event_LAUNCH)
	}
	do()
	time.Sleep(20 * time.Millisecond) // the call arrives
	for _, task := range tasks {
		p.Update(cluster.Status(task.GetTaskId().GetValue(), mesos.TaskState_TASK_FINISHED))
		_ = f.Acknowledge(f.Await(task.GetTaskId().GetValue(), mesos.TaskState_TASK_FINISHED))
	}
}

// A tenant leaves nested containers waiting for their downloads, events and files unread, and padded calls waiting, all at once.
func TestEverythingWaitsAtTheAgent(t *testing.T) {
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	b := newBystander(t, c)
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	f.Run(cluster.Shell("file", "truncate -s 100M large; exec sleep 1000"))
	p := f.Puppet(a, "e", func(e *mesos.ExecutorInfo) { e.Name = new(strings.Repeat(`"`, largeTask)) })
	subscribe := fmt.Sprintf(`{"type":"SUBSCRIBE","subscribe":{},"framework_id":{"value":%q},"executor_id":{"value":"e"}}`, f.ID.GetValue())
	parent := f.ContainerOf("file")
	command := fmt.Sprintf(`"command":{"value":"true","uris":[{"value":%q}],"environment":{"variables":[%s]}}`,
		launchSlowly(t, a, parent+".first"), list(400, `{"name":"a%d","value":"`+strings.Repeat("x", 290)+`"}`))
	padded := `{"launch_container":{"container_id":{"value":"a"},"command":{"value":"` + strings.Repeat("x", 230_000) + `"}},` +
		cluster.ContainerCall("WAIT_CONTAINER", parent)[1:]
	send := func(path, authorization, body string) net.Conn {
		conn := dial(t, a.Address)
		go func() {
			_, _ = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\nContent-Type: application/json\r\n"+
				"Content-Length: %d\r\n\r\n%s", path, authorization, len(body), body)
		}()
		return conn
	}
	b.endures(func() {
		for i := range 255 {
			conn := send("/api/v1", mallory.Header()[1], cluster.ContainerCall(launchContainer, fmt.Sprint(parent, ".", i), command))
			time.AfterFunc(500*time.Millisecond, func() { _ = conn.Close() }) // the launch goes on
			time.Sleep(15 * time.Millisecond)
		}
		for range 6 {
			begins(send(cluster.ExecutorPath, "Bearer "+p.Token, subscribe), 500*time.Millisecond)
		}
		for range 280 {
			send("/api/v1", mallory.Header()[1], padded)
		}
		for range 10 { // leaves garbage
			cluster.Ask(t, http.MethodGet, a.Address, "/state", "", nil, mallory.Header()...)
		}
		for range 1000 {
			ask(t, a.Address, "/files/download?path="+f.SandboxPath("file", "large"), "")
		}
		time.Sleep(2 * time.Second)
	})
}

// A container's description no longer counts once the container has ended, or if its launch is refused.
func TestLargeLaunchesAreRefunded(t *testing.T) {
	c := start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, as(mallory))
	f.Run(cluster.Sleeper("task"))
	api := cluster.AgentAPI{T: t, Address: c.Agents[0].Address, Header: mallory.Header()}
	command := cluster.Running("true #" + strings.Repeat("x", 125_000))
	for i := range 140 {
		name := fmt.Sprint(f.ContainerOf("task"), ".", i)
		api.Must(cluster.ContainerCall(launchContainer, name, command, `"resources":[{"name":"cpus","type":"SCALAR","scalar":{"value":99}}]`), 400, "has only")
		api.Must(cluster.ContainerCall(launchContainer, name, command), 200, "")
	}
}
