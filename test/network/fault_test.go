//go:build linux

package network

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/fault"
	"github.com/mezzo-cluster/mezzo/test/lan"
	"github.com/mezzo-cluster/mezzo/test/leak"
	"github.com/mezzo-cluster/mezzo/test/volumedriver"
)

var (
	faults    = flag.Int("faults", 42, "how many processes TestFaults kills")
	faultSeed = flag.Uint64("seed", 1, "chooses the moments")
	faultsAt  = flag.String("at", "", "kills only at steps that contain this text, to repeat a failure")
)

// killable are the programs that TestFaults kills: ours, CNI's plugins, and an OCI runtime.
var killable = []string{
	"mezzod", "mezzo-init", "mezzo-fetch", "isolator-linux", "isolator-cgroups", "isolator-cni", "isolator-oci", "volume-dvdcli",
	"bridge", "host-local", "portmap", "firewall", "loopback", "crun",
}

// crew are the agents that TestFaults kills, or whose plugins it kills.
type crew struct {
	*testing.T
	site     *site
	cluster  *cluster.Cluster
	f        *cluster.Framework
	driver   *volumedriver.Driver
	watchers []*fault.Watcher // one for each agent
	tasks    int
	launched []int          // how many steps the latest launch took, for each agent
	clean    map[string]int // what's on the machine without tasks
}

// An agent, a plugin, or a program that they start is killed at any step of a launch or of a task's end. The task still gets exactly
// one final state, and nothing is left of it on the machine.
func TestFaults(t *testing.T) { //nolint:paralleltest // it looks at the whole machine
	const last = 3
	c := newCrew(t, last+1)
	c.start()
	none := func(int) *fault.Fault { return nil }
	c.round(none, none) // a machine's first tasks make things that stay, such as firewall chains
	c.settle()
	c.round(none, none)
	c.awaitClean()
	for id := range c.tasks { // or the faults would miss most steps
		c.f.Await(fmt.Sprint("task", id), mesos.TaskState_TASK_RUNNING)
	}
	var first, second [2]func() *fault.Fault // for ordinary containers, and for those of an OCI runtime
	for kind, agent := range []int{0, last} {
		steps := c.watchers[agent].Steps()
		t.Logf("a task on agent%d takes %d steps", agent, len(steps))
		first[kind], second[kind] = moments(steps), moments(steps[c.launched[agent]:])
	}
	for killed, rounds := 0, 0; killed < *faults; rounds++ {
		if killed == 0 && rounds == 5 {
			t.Fatalf("nothing was killed in %d rounds; does a step contain %q?", rounds, *faultsAt)
		}
		c.round(func(agent int) *fault.Fault { return first[agent/last]() }, func(agent int) *fault.Fault { return second[agent/last]() })
		c.awaitClean()
		killed = 0
		for _, w := range c.watchers {
			killed += w.Hits()
		}
	}
	c.stopFaults()
	for id := range c.tasks {
		final := map[mesos.TaskState]bool{}
		for _, s := range c.f.History(fmt.Sprint("task", id)) {
			if cluster.Terminal(s.GetState()) {
				final[s.GetState()] = true
			}
		}
		if len(final) != 1 {
			t.Errorf("task%d has the final states %v", id, final)
		}
	}
}

// moments returns a function that returns another moment each time, or nil if no step matches -at. They're spread over all different steps.
func moments(steps []fault.Step) func() *fault.Fault {
	counts := map[fault.Step]int{}
	var all []fault.Step
	for _, s := range steps {
		if counts[s]++; counts[s] == 1 && strings.Contains(string(s), *faultsAt) {
			all = append(all, s)
		}
	}
	random := rand.New(rand.NewPCG(*faultSeed, 0)) //nolint:gosec // it's for a test
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	at := 0
	return func() *fault.Fault {
		if len(all) == 0 {
			return nil
		}
		s := all[at%len(all)]
		at++
		return &fault.Fault{At: s, Pass: random.IntN(counts[s]), Root: random.IntN(3) == 0}
	}
}

// newCrew configures a cluster whose tasks can have everything.
func newCrew(t *testing.T, agents int) *crew {
	t.Helper()
	s := newSite(t)
	s.bridge("faulty", 210)
	lan.SaveImage(t, s.dir)
	// Tasks fetch from this folder. They run in an image, so it must be world-readable.
	if err := errors.Join(os.Chmod(filepath.Dir(s.dir), 0o755), os.Chmod(s.dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	c := &crew{T: t, site: s, driver: volumedriver.Start(t), launched: make([]int, agents)}
	c.cluster = cluster.New(t, cluster.Site{
		Agents: agents, Agent: fmt.Sprintf("  gc_delay = \"0s\"\n  images {\n    registry = %q\n  }", s.dir),
		Isolators: func(cl *cluster.Cluster) string {
			const runtime = "config {\n    runtime \"crun\" {\n      path = \"/usr/bin/crun\"\n    }\n  }"
			return s.isolator(cl) + cl.Plugin("isolator", "oci", runtime) + cl.Plugin("volume", "dvdcli", fmt.Sprintf("drivers = [%q]\n  config {\n    mode = \"api\"\n  }", c.driver.Name))
		},
	})
	for _, a := range c.cluster.Agents {
		w := fault.New(t, killable...)
		a.Through = w.Through()
		c.watchers = append(c.watchers, w)
	}
	return c
}

func (c *crew) start() {
	c.Helper()
	c.cluster.Start()
	c.f = cluster.Subscribe(c.T, c.cluster)
}

// launch launches a task on an agent that has an image, a network with a port, a volume, and a URI. On the fourth agent, crun runs it.
func (c *crew) launch(agent int, id string, changes ...cluster.Change) {
	c.Helper()
	var port uint32 // the agents share the machine, so each has its own ports
	var o *mesos.Offer
	cluster.Eventually(c.T, "the agent is offered", func() error {
		a := c.cluster.Agents[agent]
		if !a.Running() { // a fault came after the last task was cleaned up
			a.Start()
		}
		if o = c.f.TakeOffer(func(o *mesos.Offer) bool {
			port = portIn(o, agent, len(c.cluster.Agents))
			return strings.HasSuffix(a.Address, fmt.Sprint(":", o.GetUrl().GetAddress().GetPort())) && port != 0
		}); o == nil {
			return errors.New("not yet")
		}
		return nil
	})
	archive, volume := filepath.Join(c.site.dir, "box:latest.tar"), fmt.Sprint("data", agent)
	everything := func(t *mesos.TaskInfo) {
		t.Container.Mesos = &mesos.ContainerInfo_MesosInfo{Image: &mesos.Image{Type: mesos.Image_DOCKER.Enum(), Docker: &mesos.Image_Docker{Name: proto.String("box")}}}
		t.Container.Volumes = []*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), ContainerPath: proto.String("data"), Source: &mesos.Volume_Source{
			Type: mesos.Volume_Source_DOCKER_VOLUME.Enum(), DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: &c.driver.Name, Name: &volume},
		}}}
	}
	if agent == 3 {
		changes = append(changes, func(t *mesos.TaskInfo) {
			t.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("runtime"), Value: proto.String("crun")}}}
		})
	}
	changes = append([]cluster.Change{
		joining("faulty"), publishing(port, 80), everything, cluster.Fetching(&mesos.CommandInfo_URI{Value: &archive, OutputFile: proto.String("copy.tar")}),
	}, changes...)
	if err := c.f.Accept(o, cluster.Shell(id, "exec busybox sleep 1000", changes...)); err != nil {
		c.Fatal(err)
	}
}

// round runs a task on each agent, and kills a process when first says. If that was the agent, it kills another one when second says,
// while the next agent cleans up.
func (c *crew) round(first, second func(agent int) *fault.Fault) {
	c.Helper()
	var ids []string
	for i := range c.watchers {
		ids = append(ids, fmt.Sprint("task", c.tasks))
		c.tasks++
		c.plan(i, first(i))
		c.launch(i, ids[i])
	}
	again := map[int]bool{}
	killed := map[string]time.Time{}
	cluster.Eventually(c.T, "the tasks end", func() error {
		var waiting []string
		for i, id := range ids {
			if a := c.cluster.Agents[i]; !a.Running() {
				if !again[i] {
					again[i] = true
					c.plan(i, second(i))
				}
				a.Start()
			}
			history := c.f.History(id)
			states := cluster.States(history)
			// The terminal update may not be the last one: a KILL that races with it is answered with TASK_UNKNOWN.
			if slices.ContainsFunc(history, func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) }) {
				continue
			}
			waiting = append(waiting, id+": "+states)
			if states == "STARTING RUNNING" && time.Since(killed[id]) > time.Second {
				killed[id] = time.Now()
				c.launched[i] = len(c.watchers[i].Steps())
				c.f.Kill(id, 0)
			}
		}
		if len(waiting) > 0 {
			return fmt.Errorf("%q", waiting)
		}
		return nil
	})
	for _, id := range ids {
		c.Logf("%s: %s, %s", id, cluster.States(c.f.History(id)), c.f.Latest(id).GetMessage())
	}
}

// plan plans a fault of an agent, or none.
func (c *crew) plan(agent int, f *fault.Fault) {
	c.Helper()
	if f != nil {
		c.Logf("agent%d: to be killed at %q, after %d of them (the agent itself: %t)", agent, f.At, f.Pass, f.Root)
	}
	c.watchers[agent].Plan(f)
}

// stopFaults calls off the faults that haven't come, so that none hits an agent that is shutting down.
func (c *crew) stopFaults() {
	c.Helper()
	for i := range c.watchers {
		c.plan(i, nil)
	}
}

// awaitClean waits until nothing is left of the tasks, and of the processes that were killed.
func (c *crew) awaitClean() {
	c.Helper()
	cluster.Eventually(c.T, "the machine is as before", func() error {
		c.prune()
		now := c.machine()
		var left []string
		for _, thing := range slices.Sorted(maps.Keys(now)) {
			if n := now[thing] - c.clean[thing]; n > 0 {
				left = append(left, fmt.Sprintf("%d more: %s", n, thing))
			}
		}
		if len(left) > 0 {
			time.Sleep(100 * time.Millisecond) // looking is expensive
			return errors.New(strings.Join(left, "\n"))
		}
		return nil
	})
}

// settle waits until the machine doesn't change any more, and remembers what's on it.
func (c *crew) settle() {
	c.Helper()
	since := time.Now()
	cluster.Eventually(c.T, "the machine is quiet", func() error {
		c.prune()
		time.Sleep(200 * time.Millisecond)
		if now := c.machine(); !maps.Equal(now, c.clean) {
			c.clean, since = now, time.Now()
		}
		if quiet := time.Since(since); quiet < 1500*time.Millisecond {
			return fmt.Errorf("only for %v", quiet)
		}
		return nil
	})
}

// prune removes the agents' images, so that the next task needs them pulled.
func (c *crew) prune() {
	for _, a := range c.cluster.Agents {
		if !a.Running() {
			a.Start()
		} else {
			r, err := http.Post("http://"+a.Address+"/api/v1", "application/json", strings.NewReader(`{"type": "PRUNE_IMAGES"}`))
			if err == nil {
				r.Body.Close()
			}
		}
	}
}

var changing = regexp.MustCompile(`veth[0-9a-f]+|[0-9a-f-]{12,}|\d+`)

// machine counts what's on the machine. Things that differ only in numbers and IDs count as the same.
func (c *crew) machine() map[string]int {
	c.Helper()
	s, err := leak.Take(leak.Places{Folders: []string{os.TempDir(), "/run"}, Cgroup: "mezzo", Network: true})
	if err != nil {
		c.Fatal(err)
	}
	all := map[string]int{}
	for thing := range s {
		all[changing.ReplaceAllString(thing, "#")]++
	}
	for i := range c.watchers {
		for _, user := range c.driver.Users(fmt.Sprint("data", i)) {
			all["volume mounted by "+user]++
		}
	}
	return all
}

// portIn returns the first port in an offer that leaves the remainder when divided by agents, or 0.
func portIn(o *mesos.Offer, remainder, agents int) uint32 {
	for _, r := range o.GetResources() {
		for _, ports := range r.GetRanges().GetRange() {
			for p := ports.GetBegin(); r.GetName() == "ports" && p <= ports.GetEnd(); p++ {
				if p%uint64(agents) == uint64(remainder) {
					return uint32(p)
				}
			}
		}
	}
	return 0
}
