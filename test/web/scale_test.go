//go:build linux

package web

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/host/sim/crowd"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

var (
	crowdSize = flag.Int("agents", 150, "how many agents with ten tasks each TestManyAgents has")
	measure   = flag.Duration("measure", 0, "print the figures of docs/benchmarks.md, and measure CPU time for this long")
)

func registration(t *testing.T, id string, n int) *hosttest.Register {
	encode := func(m proto.Message) []byte {
		data, err := proto.Marshal(m)
		must(t, err)
		return data
	}
	agent := &mesos.AgentID{Value: &id}
	r := &hosttest.Register{Version: "test", HttpAddress: fmt.Sprintf("127.1.%d.%d:5051", n/250, n%250), Last: true, AgentInfo: encode(&mesos.AgentInfo{
		// Its tasks use everything, so nothing of it is offered.
		Id: agent, Hostname: new(fmt.Sprint("host-", n)), Resources: []*mesos.Resource{cluster.Scalar("cpus", 10), cluster.Scalar("mem", 10240), cluster.Scalar("disk", 40960)},
		Attributes: []*mesos.Attribute{{Name: new("rack"), Type: mesos.Value_TEXT.Enum(), Text: &mesos.Value_Text{Value: new(fmt.Sprint("r", n/100))}}},
	})}
	owners := []string{fmt.Sprint("service-", n%3), fmt.Sprint("jobs-", n/70%4)}
	for _, name := range owners {
		r.FrameworkInfos = append(r.FrameworkInfos, encode(&mesos.FrameworkInfo{
			Id: &mesos.FrameworkID{Value: &name}, Name: &name, Role: &name, User: new("nobody"), Checkpoint: new(true), FailoverTimeout: new(3600.0),
		}))
	}
	for i := range 10 {
		info, owner := task(fmt.Sprint("task-", 10*n+i), idle, 1), owners[min(1, i/(2+n%7))]
		info.AgentId = agent
		for _, has := range info.Resources {
			has.AllocationInfo = &mesos.Resource_AllocationInfo{Role: &owner}
		}
		status := &mesos.TaskStatus{TaskId: info.TaskId, State: mesos.TaskState_TASK_RUNNING.Enum(), Timestamp: new(float64(time.Now().Unix()))}
		r.Tasks = append(r.Tasks, &hosttest.Task{
			FrameworkId: owner, TaskInfo: encode(info), ExecutorId: info.GetName(), LatestState: int32(status.GetState()), Statuses: [][]byte{encode(status)},
		})
	}
	return r
}

func startCrowd(ctx context.Context, t *testing.T, c *cluster.Cluster, size int) {
	var agents crowd.Crowd
	t.Cleanup(agents.Wait)
	for n := range size {
		r := registration(t, fmt.Sprint("c0ffee00-0000-4000-8000-000000000000-S", n), n)
		must(t, agents.Add(ctx, r, []string{"master"}, crowd.Direct("unix", c.MasterRuntime()+".agents/socket")))
	}
}

// Tables have pages, and the topology is drawn in less detail until the viewer chooses a rack.
func TestManyAgents(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{
		Allocator: `config { allocation_interval = "50ms" }`, // enough offers for ten tasks a second
		Master:    fmt.Sprintf("max_agents_per_certificate = %d\nmax_principal_memory = \"1GiB\"", *crowdSize+1),
	})
	startCrowd(t.Context(), t, c, *crowdSize)
	cluster.Within(t, patience, "all tasks are known", func() error {
		var metrics map[string]float64
		if err := c.Get("/metrics/snapshot", &metrics); err != nil {
			return err
		}
		if n := int(metrics["master/tasks_running"]); n != 10**crowdSize {
			return fmt.Errorf("only %d are", n)
		}
		return nil
	})
	b := startBrowser(t)
	if *measure > 0 {
		benchmark(t, c, b)
	}
	p := b.open(t, "http://"+c.Address)
	p.visit("/tasks?sort=name&q=host-", "1–50 of", "task-49 ")
	p.click("Next")
	p.shows("51–100 of", "task-99 ")
	p.fill("[type=search]", fmt.Sprint("task-", 10**crowdSize-1))
	p.shows("1 task", fmt.Sprint("host-", *crowdSize-1))
	p.visit("/topology", "service-0")
	p.until("document.querySelector('canvas')")
	p.check()
	p.photograph("crowd")
	p.click("Rack r0")
	p.shows("host-99 10 of 10")
	p.photograph("rack")
	p.run("unreachable", unreachable)
}

func unreachable(p *page) {
	c := cluster.New(p.t, cluster.Site{NoAuthorizer: true, Master: `agent_reregister_timeout = "100ms"`})
	c.Master.Start()
	p.t.Cleanup(c.Stop)
	cluster.Eventually(p.t, "the master is up", func() error { return c.Get("/state", nil) })
	p.do("Page.navigate", fields{"url": "http://" + c.Address})
	p.shows("no agent is active")
	ctx, disconnect := context.WithCancel(p.t.Context())
	defer disconnect()
	startCrowd(ctx, p.t, c, 1)
	p.shows("10 tasks running")
	disconnect()
	p.shows("on host-0: the agent is unreachable")
	p.click("Problem:")
	p.shows("host-0 Unreachable")
	p.visit("/tasks?state=unreachable", "10 tasks")
}

// seenAt is a script that returns when a condition is first true and painted, in milliseconds since the page was opened.
const seenAt = `new Promise(function look(done) { requestAnimationFrame(() => (%s) ? setTimeout(() => done(performance.now())) : look(done)) })`

func benchmark(t *testing.T, c *cluster.Cluster, b *browser) {
	for _, at := range [][2]string{{"overview", "td"}, {"tasks", "td"}, {"agents", "td"}, {"topology", "canvas"}} {
		t.Run("first paint of "+at[0], func(t *testing.T) {
			var took float64
			p := b.open(t, "http://"+c.Address+"/version")
			p.shows("mezzo_version") // the tab has started
			p.do("Page.navigate", fields{"url": "http://" + c.Address + "/#/" + at[0]})
			p.eval(fmt.Sprintf(seenAt, "document.querySelector('"+at[1]+"')"), &took)
			t.Logf("%.0f ms with an empty cache (to reach: 1000)", took)
		})
	}
	f := cluster.Subscribe(t, c)
	t.Run("from an event to the page", func(t *testing.T) {
		p := b.open(t, "http://"+c.Address)
		p.visit("/tasks", "1–50 of")
		var delays []float64
		for i := range 21 {
			var seen float64
			id, offer := fmt.Sprintf("event-%02d", i), f.Offer(nil)
			p.eval("void (window.seen = "+fmt.Sprintf(seenAt, "document.querySelector('td').textContent.includes('"+id+"')")+")", nil)
			time.Sleep(time.Duration(i) * 5 * time.Millisecond) // not in step with the master
			sent := time.Now()
			must(t, f.Accept(offer, cluster.Shell(id, "true")))
			p.eval("seen.then(at => performance.timeOrigin + at)", &seen)
			delays = append(delays, seen-float64(sent.UnixMilli()))
		}
		slices.Sort(delays)
		t.Logf("median %.0f ms, at most %.0f ms (to reach: 200)", delays[10], delays[20])
	})
	alone := load(t, c, f)
	for i := range 50 {
		views := [][]string{{"overview", "tasks?size=8"}, {"tasks"}, {"topology"}, {"agents"}, {"frameworks"}}[i%5]
		resp, err := http.Get("http://" + c.Address + "/ui/live?" + url.Values{"view": append(views, "session")}.Encode())
		must(t, err)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Fatal(resp.Status)
		}
		go func() { _, _ = io.Copy(io.Discard, resp.Body) }()
	}
	watched := load(t, c, f)
	t.Logf("50 pages cost %.1f%% of a core (to reach: 5): %.1f%% with them, %.1f%% without", watched-alone, watched, alone)
}

// load runs ten tasks a second, and returns the master's CPU time in percent of a core.
func load(t *testing.T, c *cluster.Cluster, f *cluster.Framework) float64 {
	used := func() float64 {
		process, err := procfs.NewProc(c.Master.PID())
		must(t, err)
		stat, err := process.Stat()
		must(t, err)
		return stat.CPUTime()
	}
	// One collection of this heap costs more than the pages do. Start each measurement right after one.
	cluster.Ask(t, http.MethodGet, c.Address, "/debug/pprof/heap?gc=1", "", nil)
	began, before, n := time.Now(), used(), 0
	for tick := time.Tick(100 * time.Millisecond); time.Since(began) < *measure; <-tick {
		f.Launch(cluster.Shell(fmt.Sprint("short-", time.Now().UnixNano()), "sleep 1"))
		n++
	}
	t.Logf("%.1f tasks a second", float64(n)/time.Since(began).Seconds())
	return 100 * (used() - before) / time.Since(began).Seconds()
}
