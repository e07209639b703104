//go:build linux

package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Machine 0 has the clients. The masters follow, and then the agents.
const (
	masters  = 5
	agents   = 2
	machines = 1 + masters + agents
)

func isMaster(machine int) bool      { return machine >= 1 && machine <= masters }
func httpAddress(machine int) string { return ip(machine) + ":5050" }
func raftAddress(machine int) string { return ip(machine) + ":5053" }

// world is a cluster. All masters run, but only three to five are members.
type world struct {
	t       *testing.T
	dir     string
	network *network
	daemons map[int]*cluster.Daemon
	// excused has the machines whose daemon has a reason not to run.
	excused  map[int]bool
	operator *client.Client
	// members are the machines that were members when they were last listed.
	members []int
}

const masterConfig = `master {
  listen        = "%s:5050"
  agent_listen  = "%[1]s:5052"
  raft_listen   = "%[1]s:5053"
  raft_key_file = %q
  data_dir      = %q
  insecure      = true

  agent_ping_timeout      = "2s"
  max_agent_ping_timeouts = 4
}
plugin "allocator" "drf" { sha256 = %q }
`

const agentConfig = `agent {
  listen    = "%s:5051"
  masters   = ["%s"]
  work_dir  = %q
  resources = "cpus:100;mem:100000"
  insecure  = true
}
`

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t: t, dir: t.TempDir(), network: newNetwork(t, machines), daemons: map[int]*cluster.Daemon{}, excused: map[int]bool{}}
	key, allocator := cluster.RaftKey(t, w.dir), cluster.Checksum(t, filepath.Join(cluster.Suite.Bin, "allocator-drf"))
	for i := 1; i < machines; i++ {
		role, text := "agent", fmt.Sprintf(agentConfig, ip(i), strings.Join(allMasters(), `", "`), w.disk(i))
		must(t, os.Mkdir(w.disk(i), 0o755))
		if isMaster(i) {
			role, text = "master", fmt.Sprintf(masterConfig, ip(i), key, w.disk(i), allocator)
			must(t, unix.Mount("tmpfs", w.disk(i), "tmpfs", 0, "size=32m,mode=755"))
			t.Cleanup(func() { must(t, unix.Unmount(w.disk(i), unix.MNT_DETACH)) })
		}
		name := fmt.Sprint(role, i)
		w.daemons[i] = cluster.NewDaemon(t, name, cmp.Or(*logs, w.dir), role, cluster.Write(t, w.dir, name+".hcl", text))
		w.daemons[i].Through = []string{"nsenter", "--net=/run/netns/" + namespace(i)}
	}
	shell(t, "%q master init %q", filepath.Join(cluster.Suite.Bin, "mezzo"), w.daemons[1].Args[1])
	for _, d := range w.daemons {
		d.Start()
	}
	w.operator = newClient(t)
	t.Cleanup(w.stop)
	for _, i := range []int{2, 3} {
		cluster.Eventually(t, "a master joins", func() error { return w.change("join", i) })
	}
	return w
}

func allMasters() (all []string) {
	for i := 1; isMaster(i); i++ {
		all = append(all, httpAddress(i))
	}
	return all
}

func newClient(t *testing.T) *client.Client {
	t.Helper()
	c, err := leader.New(leader.Config{Masters: allMasters()})
	must(t, err)
	t.Cleanup(c.Close)
	return &client.Client{Client: c}
}

func (w *world) disk(machine int) string { return filepath.Join(w.dir, fmt.Sprint("disk", machine)) }

func (w *world) stop() {
	for i := machines - 1; i > 0; i-- {
		if d := w.daemons[i]; d.Running() && isMaster(i) {
			d.End(syscall.SIGTERM)
		} else if d.Running() {
			d.End(syscall.SIGUSR1)
		}
	}
}

// requestTime is how long the test waits for an operator's request.
const requestTime = 5 * time.Second

// change makes a master join or leave. After an error, that may still happen.
func (w *world) change(verb string, machine int) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), requestTime)
	defer cancel()
	return w.operator.PostJSON(ctx, nil, "/masters/"+verb+"?master="+raftAddress(machine), &hosttest.RaftPlan{})
}

// restart starts the daemons that have ended.
func (w *world) restart() {
	for i, d := range w.daemons {
		if d.Running() {
			continue
		}
		if log := d.Output(); !w.excused[i] && !strings.Contains(log[max(0, len(log)-500):], "no space left on device; fix this") {
			w.t.Errorf("%s has ended for no reason", d.Name)
		}
		delete(w.excused, i)
		d.Start()
	}
}

// whole returns an error unless there is a leader, all members have its registry, and all agents are active.
func (w *world) whole() error {
	ctx, cancel := context.WithTimeout(w.t.Context(), requestTime)
	defer cancel()
	var before, after []hosttest.RaftMember
	if err := w.operator.GetJSON(ctx, nil, "/masters", &before); err != nil {
		return err
	}
	registered, err := w.operator.Agents(ctx)
	if err != nil || len(registered) != agents || !registered[0].GetActive() || !registered[1].GetActive() {
		return errors.Join(err, errors.New("not all agents are active"))
	}
	time.Sleep(300 * time.Millisecond) // followers learn a little later what is committed
	if err := w.operator.GetJSON(ctx, nil, "/masters", &after); err != nil {
		return err
	}
	w.members = nil
	for _, m := range after {
		if !m.Healthy || slices.ContainsFunc(before, func(b hosttest.RaftMember) bool { return b.Applied > m.Applied }) {
			return fmt.Errorf("a master is behind or unhealthy: %+v", after)
		}
		machine := slices.Index(allMasters(), m.HTTP) + 1
		if m.Role == hosttest.RaftJoining {
			return errors.Join(w.change("join", machine), errors.New("a join was interrupted"))
		}
		w.members = append(w.members, machine)
	}
	return nil
}

var epochLine = regexp.MustCompile(`msg="this master is the leader".* epoch=(\d+)`)

// epochs returns the machines that have led each epoch.
func (w *world) epochs() map[uint64][]int {
	leaders := map[uint64][]int{}
	for i := 1; isMaster(i); i++ {
		for _, m := range epochLine.FindAllStringSubmatch(w.daemons[i].Output(), -1) {
			epoch, _ := strconv.ParseUint(m[1], 10, 64)
			leaders[epoch] = append(leaders[epoch], i)
		}
	}
	return leaders
}

// leader returns the machine that has led last.
func (w *world) leader() int {
	leaders := w.epochs()
	return leaders[slices.Max(slices.Collect(maps.Keys(leaders)))][0]
}

func (w *world) checkLogs() {
	leaders, full := w.epochs(), 0
	for epoch, all := range leaders {
		if len(all) > 1 {
			w.t.Errorf("epoch %d was led by the masters %v", epoch, all)
		}
	}
	for _, d := range w.daemons {
		if _, trace, found := strings.Cut(d.Output(), "panic: "); found {
			w.t.Errorf("%s has panicked: %.2000s", d.Name, trace)
		}
		full += strings.Count(d.Output(), "\nmezzo: write registry")
	}
	w.t.Logf("%d epochs, %d exits because of a full disk", len(leaders), full)
}
