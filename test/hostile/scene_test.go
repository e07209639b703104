//go:build linux

package hostile

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// scene is a cluster with all callers and containers from the rights table.
type scene struct {
	t       *testing.T
	admin   cluster.AgentAPI
	callers []caller
	boxes   map[string]*box
}

// caller is somebody who calls the agent, directly or through the master.
type caller struct {
	name, route string
	api         cluster.AgentAPI
	// unknown is set if the daemon must not accept the credentials. token is set if they're an executor's.
	unknown, token bool
}

// box is a container from the rights table.
type box struct {
	// label is its name in the table. name is what ContainerOf returns, or empty for a standalone container that doesn't exist yet.
	label, name string
	// sandbox is its path in the files API, with a slash at the end.
	sandbox string
	// framework is the ID of the framework that launched it, or empty if it was launched through the agent's API.
	framework string
	// idle is set for a group's own container. It has no command, so it takes no sessions, and any signal ends it.
	idle bool
	// session is set for a session. It takes no nested containers, and only its own client gets its output.
	session bool
}

func newScene(t *testing.T) *scene {
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	a := c.Agents[0]
	s := &scene{t: t, admin: cluster.AgentAPI{T: t, Address: a.Address, Header: c.Site.Operator.Header()}, boxes: map[string]*box{}}
	headers := map[string][]string{"stranger": nil, "owner": shop.Header(), "other tenant": mallory.Header(), "admin": s.admin.Header}
	puppet := func(f *cluster.Framework, id string) *mesos.TaskStatus {
		p := f.Puppet(a, id)
		headers[id] = []string{"Authorization", "Bearer " + p.Token}
		return p.Run()
	}

	f := cluster.Subscribe(t, c, as(shop))
	ended := puppet(f, "ended")
	f.ShutDown(ended)
	s.addTasks(f)
	puppet(f, "ox")
	s.addExecutor(f, "ox", "ox")
	f.ExecutorEnds("ended", 9)
	f.StepAside()
	for id, options := range map[string][]cluster.Option{
		"other-executor": {as(mallory)},
		"ax":             {as(c.Site.Operator)},
		"rx":             {as(c.Site.Operator), cluster.With(func(f *mesos.FrameworkInfo) { f.User = new("root") })},
	} {
		f := cluster.Subscribe(t, c, options...)
		if puppet(f, id); f.Login == c.Site.Operator {
			s.addExecutor(f, id, id)
		}
		f.StepAside()
	}

	for parent, launchers := range map[string][]string{"ox": {"ox", "owner", "admin"}, "ax": {"ax", "admin"}, "rx": {"rx", "admin"}} {
		for _, by := range launchers {
			s.addNested(fmt.Sprintf("in %s, launched by %s", parent, by), s.boxes[parent], headers[by])
		}
	}
	s.addSession("in ox, session of admin", s.boxes["ox"])
	s.addStandalone(a)
	s.addCallers(headers, c.Address+"/agents/"+ended.GetAgentId().GetValue())
	return s
}

func (s *scene) add(b box) *box {
	s.boxes[b.label] = &b
	return &b
}

func (s *scene) addExecutor(f *cluster.Framework, label, task string) *box {
	name, _, _ := strings.Cut(f.ContainerOf(task), ".")
	return s.add(box{label: label, name: name, sandbox: f.SandboxPath(task, ""), framework: f.ID.GetValue()})
}

// addTasks launches a command task and a group, both with terminals.
func (s *scene) addTasks(f *cluster.Framework) {
	terminal := func(t *mesos.TaskInfo) {
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), TtyInfo: &mesos.TTYInfo{}}
	}
	f.Launch(cluster.Shell("command", "exec sleep 1000", terminal))
	f.LaunchGroup(cluster.DefaultExecutor("group"), cluster.Shell("group", "exec sleep 1000", terminal))
	s.addExecutor(f, "command task", "command")
	group := s.addExecutor(f, "executor of a group", "group")
	group.idle = true
	s.add(box{label: "task of a group", name: f.ContainerOf("group"), sandbox: group.sandbox + "tasks/group/", framework: group.framework})
}

const sleepInTerminal = `"command":{"value":"exec sleep 1000"},"container":{"type":"MESOS","tty_info":{}}`

func (s *scene) addBelow(label string, parent *box) *box {
	id := fmt.Sprintf("box-%02d", len(s.boxes))
	return s.add(box{label: label, name: parent.name + "." + id, sandbox: parent.sandbox + "containers/" + id + "/"})
}

func (s *scene) addSession(label string, parent *box) {
	b := s.addBelow(label, parent)
	b.session = true
	s.admin.Open(cluster.ContainerCall(launchSession, b.name, sleepInTerminal))
}

func (s *scene) addNested(label string, parent *box, header []string) {
	b := s.addBelow(label, parent)
	cluster.AgentAPI{T: s.t, Address: s.admin.Address, Header: header}.Must(cluster.ContainerCall(launchContainer, b.name, sleepInTerminal), 200, "")
}

func (s *scene) addStandalone(a *cluster.Agent) {
	s.admin.Must(cluster.ContainerCall(launchContainer, "box-alone", sleepInTerminal, ownResources), 200, "")
	found, _ := filepath.Glob(a.WorkDir() + "/slaves/containers/*box-alone*")
	if len(found) != 1 {
		s.t.Fatalf("the standalone container's sandbox: %q", found)
	}
	s.addNested("in standalone", s.add(box{label: "standalone", name: "box-alone", sandbox: found[0] + "/"}), s.admin.Header)
	s.add(box{label: "new standalone"})
}

func (s *scene) addCallers(headers map[string][]string, proxy string) {
	for name, header := range headers {
		token := header != nil && strings.HasPrefix(header[1], "Bearer ")
		s.callers = append(s.callers,
			caller{name, "at the agent", cluster.AgentAPI{T: s.t, Address: s.admin.Address, Header: header}, header == nil || name == "ended", token},
			// Only the agent knows the tokens of its executors.
			caller{name, "through the master", cluster.AgentAPI{T: s.t, Address: proxy, Header: header}, header == nil || token, token})
	}
}

// kill ends a container, and waits for that. A group's own container may have ended with its task.
func (s *scene) kill(b *box) {
	if b.name == "" {
		return
	}
	if r, err := s.admin.Try(cluster.ContainerCall("KILL_CONTAINER", b.name)); r.Status != http.StatusOK && r.Status != http.StatusNotFound {
		s.t.Fatalf("kill %s: %d %s %v", b.label, r.Status, r.Body, err)
	}
	s.admin.Must(cluster.ContainerCall("WAIT_CONTAINER", b.name), 200, "")
}
