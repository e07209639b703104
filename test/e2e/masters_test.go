//go:build linux

package e2e

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// threeMasters is a cluster of `mezzo local --masters 3`. Its Address is that of the last known leader.
type threeMasters struct {
	*cluster.Cluster

	all []string
}

func startThreeMasters(t *testing.T) threeMasters {
	t.Helper()
	c, all := cluster.StartThreeMasters(t, cluster.Site{})
	return threeMasters{c, all}
}

func (c threeMasters) awaitLeader(not string) { c.T.Helper(); c.AwaitLeader(c.all, not) }

func (c threeMasters) signal(address string, s syscall.Signal) {
	c.T.Helper()
	c.SignalMaster(address, s)
}

func (c threeMasters) follower() string { return c.all[(slices.Index(c.all, c.Address)+1)%3] }

func (c threeMasters) checkFollower(address string) {
	c.T.Helper()
	direct := *cluster.Client
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for path, want := range map[string]int{"/health": 200, "/version": 200, "/flags": 200, "/metrics": 200, "/logging/toggle": 200, "/redirect": 307, "/state": 307} {
		cluster.Eventually(c.T, "a follower answers "+path, func() error {
			resp, err := direct.Get("http://" + address + path)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if to := resp.Header.Get("Location"); resp.StatusCode != want || want == 307 && !strings.HasPrefix(to, "//"+c.Address) {
				return errNotYet(resp.Status + " " + to)
			}
			return nil
		})
	}
}

// runBehind starts `mezzo run`, which is given only the leader's address. The returned function lets its task end.
func (c threeMasters) runBehind() (finish func()) {
	g, result, address := newGate(c.T), make(chan cluster.Result, 1), c.Address
	go func() {
		result <- cluster.Command(c.T, "mezzo", "--master", address, "run", "--name", "behind", "--", g.wait()+"echo survived")
	}()
	c.awaitOutput("RUNNING", "ps")
	return func() {
		g.open(c.T)
		if r := <-result; r.Status != 0 || r.Stdout != "survived\n" {
			c.T.Errorf("mezzo run: %s", r)
		}
	}
}

func (c threeMasters) awaitOutput(text string, args ...string) {
	c.T.Helper()
	cluster.Eventually(c.T, "the output has "+text, func() error {
		if r := c.Mezzo(args...); !strings.Contains(r.Stdout, text) {
			return errNotYet(r.String())
		}
		return nil
	})
}

func TestLeaderKilled(t *testing.T) {
	t.Parallel()
	c := startThreeMasters(t)
	c.checkFollower(c.follower())
	finish := c.runBehind()
	f := cluster.Subscribe(t, c.Cluster)
	f.Run(cluster.Sleeper("runs-on"))
	stay, agent, offer := cluster.ProcessesOf(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING)), agentIDs(c.Cluster)[0], f.Offer(nil)
	events := following(t, c.Cluster, "events", "--master", strings.Join(c.all, ","))
	events.stdout.await(t, "SUBSCRIBED")
	c.signal(c.Address, syscall.SIGKILL)
	c.awaitLeader(c.Address)
	finish()
	events.stdout.await(t, "SUBSCRIBED", "SUBSCRIBED")
	c.awaitOutput(c.Address, "status", "--leader")
	allSame(t, stay)
	var state struct {
		ID         string
		Frameworks []struct {
			Recovered bool
			Tasks     []any
		}
	}
	if err := c.Get("/state", &state); err != nil || strings.HasPrefix(agent, state.ID) || !strings.Contains(fmt.Sprint(state.Frameworks), "{true [map") {
		t.Errorf("want a new master ID, and a recovered framework with its task: %+v, %v", state, err)
	}
	if r := cluster.Ask(t, "GET", c.Address, "/registrar(1)/registry", "", nil); !strings.Contains(r.Body, `"slaves":{"slaves":[{"info":`) || !strings.Contains(r.Body, agent) {
		t.Errorf("the registry: %v", r)
	}
	f.Address = c.Address
	f.Resubscribe()
	if err := f.Accept(offer, cluster.Sleeper("late")); err != nil || f.End("late", "DROPPED").GetReason() != mesos.TaskStatus_REASON_INVALID_OFFERS {
		t.Errorf("an offer of the old leader: %v, %v", f.Latest("late"), err)
	}
	f.Disconnect()
	c.awaitOutput(`"deadline"`, "registry", "show", "-o", "json")
}

func TestLeaderFrozen(t *testing.T) {
	t.Parallel()
	c := startThreeMasters(t)
	finish, frozen := c.runBehind(), c.Address
	c.signal(frozen, syscall.SIGSTOP)
	defer c.signal(frozen, syscall.SIGCONT)
	c.awaitLeader(frozen)
	finish()
	// This request is waiting when the old leader wakes up.
	conn, err := net.Dial("tcp", frozen)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET /state HTTP/1.0\r\nHost: %s\r\n\r\n", frozen)
	c.signal(frozen, syscall.SIGCONT)
	if line, _ := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "503") && !strings.Contains(line, "307") {
		t.Errorf("the old leader answers %q", line)
	}
	c.checkFollower(frozen)
	for _, address := range c.all {
		if address != c.Address {
			c.signal(address, syscall.SIGSTOP)
			defer c.signal(address, syscall.SIGCONT)
		}
	}
	c.awaitOutput("1 of 3 healthy, 2 needed: no majority", "master", "list")
	if r := cluster.Ask(t, "GET", c.Address, "/state", "", nil); r.Status != http.StatusServiceUnavailable {
		t.Errorf("without a majority: %v", r)
	}
}

// A new leader says nothing about the tasks of a missing agent. It gives up on the agent in the end, unless too many are missing.
func TestAgentMissingAfterFailover(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("away"))
	ask := &scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: &scheduler.Call_Reconcile{
		Tasks: []*scheduler.Call_Reconcile_Task{{TaskId: f.Latest("away").GetTaskId(), AgentId: f.Latest("away").GetAgentId()}},
	}}
	c.Agents[0].Kill()
	restart := func(limit int, done func() bool) {
		c.Master.Kill()
		c.Site.Master = fmt.Sprintf("agent_reregister_timeout = \"200ms\"\nrecovery_agent_removal_limit = %d", limit)
		cluster.Write(t, c.Dir, "master.hcl", c.MasterConfig())
		c.Master.Start()
		f.Resubscribe()
		cluster.Eventually(t, "the agent's time is over", func() error {
			if f.MustSend(ask); !done() {
				return errNotYet(f.Latest("away").String())
			}
			return nil
		})
	}
	restart(10, func() bool { return strings.Count(c.Master.Output(), "more agents are missing") > 2 })
	if s := f.Latest("away"); s.GetReason() == mesos.TaskStatus_REASON_RECONCILIATION {
		t.Errorf("while the agent is missing: %v", s)
	}
	mustPrint(t, c.Mezzo("ps"), "^Tasks may be missing: .* 1 of 1 agents")
	restart(100, func() bool { return f.Latest("away").GetState() == mesos.TaskState_TASK_UNREACHABLE })
}

// A master tells clients, agents and other masters its advertised addresses.
func TestAdvertisedAddresses(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{NoAuthorizer: true, Master: fmt.Sprintf(`insecure = true
		advertise = "127.0.0.2:1"
		agent_advertise = "127.0.0.2:2"
		raft_advertise = "127.0.0.2:3"
		agent_listen = %q
		raft_listen = %q
		raft_key_file = %q`, cluster.FreeAddress(t), cluster.FreeAddress(t), cluster.RaftKey(t, t.TempDir()))})
	for _, want := range []string{"Created a cluster", "Nothing changed"} {
		if r := c.Mezzo("master", "init", c.Master.Args[1]); r.Status != 0 || !strings.Contains(r.Stdout, want) {
			t.Errorf("init: %s", r)
		}
	}
	for backup, want := range map[string]string{
		`{"v":2,"state":{}}`: "already is a registry", `{"v":99,"release":"v9"}`: "use release v9 or later", `{"v":2,"st`: "unexpected end", `{}`: "not a registry",
	} {
		if r := c.Mezzo("registry", "restore", c.Master.Args[1], cluster.Write(t, c.Dir, "backup", backup)); r.Status != 1 || !strings.Contains(r.Stderr, want) {
			t.Errorf("restore %s: %s", backup, r)
		}
	}
	c.Master.Start()
	defer c.Stop()
	for path, want := range map[string]string{"/redirect": "127.0.0.2:1", "/agent-listener": "127.0.0.2:2", "/masters": `"raft":"127.0.0.2:3"`} {
		cluster.Eventually(t, path, func() error {
			if got := fmt.Sprint(cluster.Request("GET", c.Address, path, "", nil)); !strings.Contains(got, want) {
				return errNotYet(got)
			}
			return nil
		})
	}
}

// Every step of the guide works as written, and a task survives them all.
func TestMastersGuide(t *testing.T) {
	t.Parallel()
	m := startMachines(t, "master1", "agent1", "master2", "master3")
	m.setUpCluster()
	const running = "until mezzo ps | grep -q 'survivor.*RUNNING'; do sleep 0.2; done"
	m.run("master1", "mezzo run --name survivor -- 'sleep 1000' >/run/survivor.log 2>&1 & echo $! >/run/survivor; "+running)
	for _, section := range []struct{ page, heading string }{
		{"manual-setup.md", "Grow from one master to three"},
		{"manual-setup.md", "Replace a master"},
		{"manual-upgrade.md", "Masters"},
		{"manual-backup.md", "Back up the registry"},
		{"manual-backup.md", "Restore the registry"},
		{"manual-setup.md", "Recover from a lost majority"},
	} {
		m.follow(steps(t, "docs/"+section.page, section.heading))
		m.run("master1", running)
	}
	m.run("master1", "mezzo kill survivor; tail --pid=$(cat /run/survivor) -s 0.1 -f /dev/null")
	if log := m.run("master1", "cat /run/survivor.log"); strings.Contains(log, "incomplete") {
		t.Errorf("mezzo run has lost the task's output:\n%s", log)
	}
}
