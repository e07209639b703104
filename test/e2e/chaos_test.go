//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// chaosTime is for how long processes are killed.
const chaosTime = 12 * time.Second

// While tasks are launched, random processes of ours are killed. Every task ends at most once, and all resources are
// offered again.
func TestKillAnythingAtAnyTime(t *testing.T) {
	t.Parallel()
	seed := uint64(time.Now().UnixNano())
	if v, err := strconv.ParseUint(os.Getenv("MEZZO_SEED"), 10, 64); err == nil {
		seed = v
	}
	t.Logf("MEZZO_SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	c := cluster.Start(t, cluster.Site{Agents: 2})
	f := cluster.Subscribe(t, c)
	launched := make(chan []string)
	stop := make(chan struct{})
	go func() { launched <- launchOn(f, stop) }()
	for end := time.Now().Add(chaosTime); time.Now().Before(end); time.Sleep(time.Duration(random.IntN(700)) * time.Millisecond) {
		killOne(c, random)
	}
	close(stop)
	ids := <-launched
	cluster.Eventually(t, "all daemons have started", func() error { // one whose plugin was just killed may be about to end
		for _, d := range daemons(c) {
			startAgain(d)
		}
		err := c.Get("/state", nil)
		for _, a := range c.Agents {
			err = errors.Join(err, cluster.GetJSON(a.Address, "/state", nil))
		}
		return err
	})
	c.Wait()
	for _, kind := range []string{"allocator", "authorizer"} {
		ready(t, c.Address, kind, 0)
	}
	for _, a := range c.Agents {
		ready(t, a.Address, "isolator", 0)
	}
	f.Resubscribe()
	settle(f, ids)
	f.Launch(cluster.Shell("after", "true")) // on a slow machine, every earlier launch may have been lost
	f.End("after", "STARTING RUNNING FINISHED")
	checkWholeOffers(t, f, 2)
}

// launchOn launches tasks, a few at a time, until it is stopped, and subscribes again where that is needed.
func launchOn(f *cluster.Framework, stop <-chan struct{}) (ids []string) {
	for {
		select {
		case <-stop:
			return ids
		case <-time.After(30 * time.Millisecond):
		}
		o := f.TakeOffer(nil)
		switch {
		case f.Closed() != nil:
			_ = f.Subscribe() // or the next time
		case o != nil:
			var tasks []*mesos.TaskInfo
			for range 3 {
				id := fmt.Sprintf("t%d", len(ids))
				ids = append(ids, id)
				tasks = append(tasks, cluster.Shell(id, "sleep 0.2"))
			}
			_ = f.Accept(o, tasks...) // a call that is lost is found out later
		}
	}
}

// killOne kills a daemon, and starts it again, or a plugin.
func killOne(c *cluster.Cluster, random *rand.Rand) {
	all := daemons(c)
	d := all[random.IntN(len(all))]
	if startAgain(d) {
		return
	}
	if random.IntN(2) == 0 {
		_ = syscall.Kill(d.PID(), syscall.SIGKILL)
		d.Wait()
		d.Start()
		return
	}
	var plugins []leak.Process
	for _, name := range []string{"allocator-drf", "authorizer-opa", "isolator-cgroups"} {
		plugins = append(plugins, descendants(c.T, d.PID(), filepath.Join(cluster.Suite.Bin, name))...)
	}
	if len(plugins) > 0 {
		_ = syscall.Kill(plugins[random.IntN(len(plugins))].PID, syscall.SIGKILL) // which may have ended meanwhile
	}
}

func daemons(c *cluster.Cluster) []*cluster.Daemon {
	out := []*cluster.Daemon{c.Master}
	for _, a := range c.Agents {
		out = append(out, a.Daemon)
	}
	return out
}

// startAgain starts a daemon that has ended by itself. It may do that only when a plugin of its was killed while it
// started, with nothing to recover; then it does not start with less than it was told to.
func startAgain(d *cluster.Daemon) bool {
	d.T.Helper()
	if d.Running() {
		return false
	}
	lines := strings.Split(strings.TrimSpace(d.Output()), "\n")
	if last := lines[len(lines)-1]; !strings.HasPrefix(last, "mezzo: ") || !pluginName.MatchString(last) {
		d.T.Errorf("%s has ended by itself: %s", d.Name, last)
	}
	d.Start()
	return true
}

var pluginName = regexp.MustCompile(`(allocator "drf"|authorizer "opa"|isolator "cgroups"): `)

// settle waits until the master knows no task of these that has not ended, and checks that each has come to one end.
func settle(f *cluster.Framework, ids []string) {
	f.T.Helper()
	ended := func(id string) bool {
		for _, s := range f.History(id) {
			if cluster.Terminal(s.GetState()) {
				return true
			}
		}
		// The call that was to launch it was lost.
		return f.Latest(id).GetState() == mesos.TaskState_TASK_UNKNOWN
	}
	var asked []string
	cluster.Eventually(f.T, "all tasks have ended", func() error {
		var open []string
		for _, id := range ids {
			if !ended(id) {
				open = append(open, id)
			}
		}
		if len(open) == 0 {
			return nil
		}
		if asked == nil || time.Now().UnixMilli()%1000 < 25 { // about once a second
			askAbout(f, open...)
			asked = append(asked, open...)
		}
		return fmt.Errorf("%d of %d have not: %s %s, ...", len(open), len(ids), open[0], cluster.States(f.History(open[0])))
	})
	finished := 0
	for _, id := range ids {
		ends := map[mesos.TaskState]bool{}
		for _, s := range f.History(id) {
			// If a task ends while the question is on its way, the master has forgotten it and answers TASK_GONE.
			late := len(ends) > 0 && s.GetState() == mesos.TaskState_TASK_GONE && slices.Contains(asked, id)
			if cluster.Terminal(s.GetState()) && !late {
				ends[s.GetState()] = true
			}
		}
		if len(ends) > 1 {
			f.T.Errorf("%s went %s", id, cluster.States(f.History(id)))
		}
		if ends[mesos.TaskState_TASK_FINISHED] {
			finished++
		}
		if ends[mesos.TaskState_TASK_FAILED] || ends[mesos.TaskState_TASK_KILLED] || ends[mesos.TaskState_TASK_LOST] {
			f.T.Errorf("%s went %s: %v", id, cluster.States(f.History(id)), f.Latest(id))
		}
	}
	f.T.Logf("of %d tasks %d finished", len(ids), finished)
}
