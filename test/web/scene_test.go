//go:build linux

package web

import (
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// scene is a cluster in which several frameworks run tasks.
type scene struct {
	*cluster.Cluster
	shop, batch *cluster.Framework
	agent       string // the ID of node-1
}

func named(name, role string) cluster.Option {
	return cluster.With(func(i *mesos.FrameworkInfo) {
		i.Name, i.Role, i.User, i.FailoverTimeout = &name, &role, new("nobody"), new(3600.0)
	})
}

func task(id, command string, cpus float64, changes ...cluster.Change) *mesos.TaskInfo {
	t := cluster.Shell(id, command, append(changes, cluster.Resources(cluster.Scalar("cpus", cpus), cluster.Scalar("mem", cpus*1024), cluster.Scalar("disk", cpus*4096)))...)
	t.Name = &id
	return t
}

func label(key, value string) cluster.Change {
	return func(t *mesos.TaskInfo) { t.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: &key, Value: &value}}} }
}

func healthCheck(command string) cluster.Change {
	return cluster.Health(&mesos.HealthCheck{Type: mesos.HealthCheck_COMMAND.Enum(), Command: &mesos.CommandInfo{Value: &command}, IntervalSeconds: new(3600.0)})
}

const (
	idle   = "exec sleep 100000"
	server = `mkdir reports; echo sold out >reports/today; echo cache is cold >&2; echo ready
		while sleep 1; do n=$((n+1)); echo "$(date +%T) order $n $(head -c $((n*7%5+1))M /dev/urandom | sha256sum | cut -c-16)"; done`
)

// newScene starts a cluster with an even number of agents in two racks.
func newScene(t *testing.T, agents int) *scene {
	c := cluster.New(t, cluster.Site{Agents: agents, Master: `cluster = "example"`, Resources: "cpus:10;cpus(data):2;mem:16384;disk:204800"})
	showLog := func(dir string) string {
		return fmt.Sprintf("log { external_file = %q }\n", cluster.Write(t, dir, "shown.log", "the log of "+filepath.Base(dir)))
	}
	for i, a := range c.Agents {
		c.Site.Agent = fmt.Sprintf("hostname = \"node-%d\"\nattributes = { rack = \"r%d\" }", i+1, 1+2*i/agents)
		cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a)+showLog(a.Dir))
	}
	cluster.Write(t, c.Dir, "master.hcl", c.MasterConfig()+showLog(c.Dir))
	c.Start()
	s := &scene{Cluster: c}
	s.batch = s.spread("nightly", "batch", func(n int) []*mesos.TaskInfo {
		return []*mesos.TaskInfo{task(fmt.Sprint("report-", n), idle, 1.5)}[:n%2]
	})
	s.spread("warehouse", "data", func(n int) []*mesos.TaskInfo {
		return []*mesos.TaskInfo{task(fmt.Sprint("shard-", n), idle, float64(2+n*2%3))}[:min(1, n%4)]
	})
	s.spread("search", "eng/search", func(n int) []*mesos.TaskInfo {
		return []*mesos.TaskInfo{task(fmt.Sprint("index-", n), idle, 2.5)}[:1-n%2]
	})
	s.shop = s.spread("shop", "eng/web", func(n int) []*mesos.TaskInfo {
		all := []*mesos.TaskInfo{task(fmt.Sprint("web-", n), idle, 2), task(fmt.Sprint("api-", n), idle, 1.5)}
		if n == 1 {
			all[1] = task("orders", server, 1.5, label("tier", "backend"), healthCheck("true"))
		}
		return all[:1+n%3%2]
	})
	s.agent = s.shop.AwaitHealth("orders", true).GetAgentId().GetValue()
	s.batch.StepBack()
	s.batch.Launch(task("backup", "exit 3", 0.5))
	s.batch.Await("backup", mesos.TaskState_TASK_FAILED)
	s.batch.StepAside()
	return s
}

// spread subscribes a framework that launches tasks on each agent, and then wants no more offers.
func (s *scene) spread(name, role string, on func(node int) []*mesos.TaskInfo) *cluster.Framework {
	f := cluster.Subscribe(s.T, s.Cluster, named(name, role))
	var all []*mesos.TaskInfo
	for n := 1; n <= len(s.Agents); n++ {
		if tasks := on(n); len(tasks) > 0 {
			must(s.T, f.Accept(f.Offer(func(o *mesos.Offer) bool { return o.GetHostname() == fmt.Sprint("node-", n) }), tasks...))
			all = append(all, tasks...)
		}
	}
	f.StepAside()
	for _, t := range all {
		f.Await(t.GetTaskId().GetValue(), mesos.TaskState_TASK_RUNNING)
	}
	return f
}

func taskPath(f *cluster.Framework, id string) string { return "/tasks/" + f.ID.GetValue() + "/" + id }

// stop is a page, and what it shows with two agents. The first text is there with any number.
type stop struct {
	name, path string
	texts      []string
}

func (s *scene) tour() []stop {
	orders, shop, agent := taskPath(s.shop, "orders"), "/frameworks/"+s.shop.ID.GetValue(), "/agents/"+s.agent
	return []stop{
		{"overview", "/", []string{"7 tasks running", "16.5 of 24 Offered", "Reserved 4", "data 29% fair: 33%", "eng/web 23% fair: 17%"}},
		{"topology", "/topology", []string{"Rack r2", "node-1 9 of 12 report-1", "shop 3 tasks"}},
		{"tasks", "/tasks", []string{"orders Running shop eng/web node-1 1.5 1.5 GB", "backup Failed", "8 tasks"}},
		{"task", orders, []string{"The allocator offered node-1 to shop", "Health healthy", "tier=backend", "B of 1.5 GB allocated"}},
		{"logs", orders + "/logs", []string{"ready", "order 1"}},
		{"files", orders + "/files", []string{"reports drwx", "stdout"}},
		{"frameworks", "/frameworks", []string{"shop Active eng/web", "3 5.5 CPUs", "4 frameworks"}},
		{"framework", shop + "/details", []string{"PARTITION_AWARE", "3 running"}},
		{"explanation", shop + "/why", []string{"It asked for no offers"}},
		{"agents", "/agents", []string{"node-1 Active 4 9 / 12"}},
		{"agent", agent, []string{"shard-1 Running", "9 of 12 Offered"}},
		{"agent-details", agent + "/details", []string{"rack=r1", "data 4 CPUs · 4 GB · 16 GB disk 2 CPUs"}},
		{"executors", agent + "/executors", []string{"orders Active shop"}},
		{"roles", "/roles", []string{"eng/search", "eng 33% fair: 33% 1 2 8 CPUs"}},
		{"why", "/why", []string{"warehouse Active"}},
		{"plugins", "/plugins", []string{"allocator drf Ready", "Authorize", "Restarts 0"}},
		{"metrics", "/plugins/metrics?q=slaves", []string{"master/slaves_active", "master/slaves_active 2"}},
		{"policies", "/plugins/policies", []string{"No changes have been denied", "Revision"}},
	}
}

var (
	screenshots = flag.String("screenshots", "", "save screenshots in this `folder`")
	only        = flag.String("only", "", "take only these screenshots, such as overview-desktop,task-dark")
)

// TestScreenshots is `make screenshots`.
func TestScreenshots(t *testing.T) {
	if *screenshots == "" {
		t.Skip("needs -screenshots")
	}
	s := newScene(t, 12)
	p := startBrowser(t).open(t, "http://"+s.Address)
	for _, at := range s.tour() {
		p.use(desktop)
		p.visit(at.path, at.texts[0])
		if at.name == "task" {
			p.until("document.querySelector('polyline').points.length > 15")
		}
		p.photograph(at.name)
	}
}

// photograph takes screenshots on all screens, if the flags ask for them.
func (p *page) photograph(name string) {
	for _, s := range []screen{desktop, dark, tablet, phone} {
		if file := name + "-" + s.name; *screenshots != "" && (*only == "" || strings.Contains(*only, file)) {
			p.use(s)
			p.screenshot(filepath.Join(*screenshots, file+".png"))
			p.use(desktop)
		}
	}
}
