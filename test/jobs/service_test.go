//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// page is the task of a web server that shows the output of a command. More settings of the task can follow.
func page(command, more string) string {
	return fmt.Sprintf(`task {;  command = "%s >index.html; exec busybox httpd -f -h . -p $PORT";  port "http" {};  %s;  };  `, command, more)
}

const quick = `update {;  healthy_for = "0s";  drain = "2s";  max_surge = 3;  }`

// server returns the process of an instance, below its mezzo-init.
func server(t *testing.T, i *job.Instance) int {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		if line, _ := os.ReadFile(file); strings.HasSuffix(string(line), fmt.Sprintf("\x00%d\x00", i.Ports[0].Number)) {
			pid, _ := strconv.Atoi(strings.Split(file, "/")[2])
			return pid
		}
	}
	t.Fatalf("%s has no process", i.ID)
	return 0
}

func ids(s api.Status) (all []string) {
	for _, i := range s.Instances {
		all = append(all, i.ID)
	}
	return all
}

func TestWebSurvivesAnyKill(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	s, web := c.StartJobs(), filepath.Join(cluster.Suite.Root, "configs", "web.hcl")
	u := newUser(t, leader.Login{}, s)
	says(t, u.mezzo("job", "run", web), 0, "version 1 is deployed")

	stop := u.visit("web")
	says(t, u.mezzo("job", "run", web, "--set", "text=new", "--detach"), 0)
	u.await("web", "the middle of the update", func(s api.Status) bool { return s.Updated > 0 })
	for _, d := range []*cluster.Daemon{s.Daemon, c.Master, c.Agents[0].Daemon} {
		d.Kill()
		d.Start()
		c.Wait()
	}
	says(t, u.mezzo("job", "run", web, "--set", "text=new"), 0, "version 2 is deployed")
	if got := stop(); got != "new" {
		t.Errorf("the page says %q", got)
	}

	before := u.serving("web", 3)
	plugins, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", c.Master.PID()))
	victims := []int{server(t, before.Instances[0]), cluster.Look(t, server(t, before.Instances[1])).Parent}
	for _, file := range plugins {
		children, _ := os.ReadFile(file)
		for child := range strings.FieldsSeq(string(children)) {
			pid, _ := strconv.Atoi(child)
			victims = append(victims, pid)
		}
	}
	for _, pid := range victims {
		must(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	u.await("web", "two replacements", func(s api.Status) bool {
		return s.Serving == 3 && ids(s)[0] != ids(before)[0] && ids(s)[1] != ids(before)[1] && ids(s)[2] == ids(before)[2]
	})
	u.shows("web", "new")
}

func TestMachinesComeAndGo(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	second := c.Agents[1]
	c.Agents = c.Agents[:1]
	c.Start()
	u := newUser(t, leader.Login{}, c.StartJobs())
	says(t, u.run("all", `type = "system";  task { command = "exec sleep 1000" }`, "-d"), 0)
	says(t, u.run("web", `count = 2;  rebalance = true;  spread = ["rack"];  `+page("echo hi", "")+quick), 0)
	hosts := func(want ...string) api.Status {
		return u.await("web", fmt.Sprint("instances on ", want), func(s api.Status) bool {
			slices.SortFunc(s.Instances, func(a, b *job.Instance) int { return strings.Compare(a.Host, b.Host) })
			return slices.EqualFunc(s.Instances, want, func(i *job.Instance, host string) bool { return i.Serving() && i.Host == host })
		})
	}

	stop := u.visit("web")
	c.Agents = append(c.Agents, second)
	second.Start()
	u.serving("all", 2)
	there := hosts("agent0", "agent1").Instances[1]
	stop()

	// To the master, a dead machine looks like an agent that restarts.
	second.Kill()
	must(t, syscall.Kill(server(t, there), syscall.SIGKILL))
	u.await("web", "one endpoint", func(s api.Status) bool {
		return s.Serving == 1 && slices.ContainsFunc(s.Instances, func(i *job.Instance) bool { return i.Unmet == job.Reachable })
	})
	stop = u.visit("web")
	second.Start()
	hosts("agent0", "agent1")

	says(t, c.Mezzo("maintenance", "schedule", "agent1", "--start", time.Now().Add(time.Minute).Format(time.RFC3339), "--for", "1h"), 0)
	hosts("agent0", "agent0")
	u.serving("all", 1)
	stop()
}

// With --now, a drain sends SIGTERM at once. A server that keeps answering for a moment loses no request.
func TestDrain(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	c.Start()
	u := newUser(t, leader.Login{}, c.StartJobs())
	says(t, u.run("web", `count = 2;  rebalance = true;  `+page("trap '' TERM; echo hi", `kill_timeout = "3s"`)+quick), 0)
	u.await("web", "both agents", func(s api.Status) bool {
		return len(s.Instances) == 2 && s.Serving == 2 && s.Instances[0].Host != s.Instances[1].Host
	})
	defer u.visit("web")()
	says(t, c.Mezzo("agent", "drain", "agent1", "--now"), 0)
	u.serving("web", 2)
}

func TestFeatures(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	s := c.StartJobs()
	for name, test := range map[string]func(*testing.T, *user){
		"blue-green": func(t *testing.T, u *user) {
			const update = `update {;  strategy = "blue-green";  healthy_for = "0s";  drain = "0s";  }`
			says(t, u.run("shop/front", page("echo blue", "")+update), 0)
			says(t, u.run("shop/front", page("echo green", "")+update), 0, "mezzo job promote shop/front")
			u.shows("shop/front", "blue")
			says(t, u.mezzo("job", "promote", "shop/front"), 0)
			u.shows("shop/front", "green")
			says(t, u.mezzo("job", "rollback", "shop/front"), 0, "deployed")
			u.shows("shop/front", "blue")
			says(t, u.mezzo("job", "scale", "shop/front", "2"), 0, "2 of 2")
			says(t, u.mezzo("job", "history", "shop/front"), 0, "back to version 1", "count: 1 -> 2")
		},
		"secrets and files": func(t *testing.T, u *user) {
			set := func(value string) {
				cmd := c.Cmd(t, append([]string{"job", "secret", "set", "key"}, u.flags...)...)
				cmd.Stdin = strings.NewReader(value + "\n")
				must(t, cmd.Run())
			}
			body := page("echo $KEY $(cat key conf empty)", `secret "key" { env = "KEY" };  secret "key" { file = "key" };  files = { conf = "!", empty = "" }`) + quick
			says(t, u.run("secret", body), 1, `needs the secret "key"`)
			set("hunter2")
			says(t, u.run("secret", body), 0)
			set("hunter3")
			u.shows("secret", "hunter3 hunter3!")
			all := says(t, u.mezzo("job", "history", "secret", "-o", "json"), 0, "another value") + says(t, u.mezzo("job", "status", "secret", "-o", "json"), 0) +
				s.Output() + cluster.Ask(t, "GET", c.Address, "/state", "", nil).Body
			if strings.Contains(all, "hunter") || strings.Contains(all, "aHVudGVy") {
				t.Error("a secret was shown")
			}
		},
		"a lying health check, and a rollback to it": func(t *testing.T, u *user) {
			says(t, u.run("liar", page("echo good", "")+quick), 0)
			defer u.visit("liar")()
			checks := `health { command = "true" };  health {;  path = "/missing";  grace = "0s";  failures = 1;  }`
			says(t, u.run("liar", page("echo bad", checks)+"update { max_failures = 1 }"), 1, "back to version 1", "health check failed")
			says(t, u.mezzo("job", "rollback", "liar", "2"), 1, "version 4 failed")
			u.shows("liar", "good")
		},
		"never fits": func(t *testing.T, u *user) {
			says(t, u.run("huge", page("true", "gpus = 1")+`update { deadline = "1s" }`), 1, "no progress")
			u.await("huge", "a reason", func(s api.Status) bool { return strings.Contains(s.Waiting, "never have 1 gpus") })
			says(t, u.run("circle", page("true", "")+`after = ["circle"]`), 1, "wait for each other")
		},
		"retries": func(t *testing.T, u *user) {
			says(t, u.run("retry", `type = "batch";  task { args = ["sh", "-c", "exit 7"] };  restart { retries = 1 }`), 1, "attempt 2", "status 7", "mezzo logs")
		},
		"install asks": func(t *testing.T, u *user) {
			term := cluster.InTerminal(t, c.Cmd(t, append([]string{"install", "cron", "--set", "schedule=@every 1s"}, u.flags...)...))
			term.Expect("(command): ")
			term.Type("true\n")
			term.Exits(0)
			u.await("cron", "two runs", func(s api.Status) bool { return len(s.Runs) > 1 && s.Runs[1].Phase == job.Succeeded })
			says(t, u.mezzo("job", "stop", "cron"), 0)
			says(t, u.mezzo("install", "hello", "--name", "cron"), 1, "isn't from this package")
			says(t, u.mezzo("install", "cron", "--reset", "command"), 1, "--set command=")
		},
		"install again": func(t *testing.T, u *user) {
			install := func(args ...string) []string { return append([]string{"install", "hello", "--name", "again"}, args...) }
			says(t, u.mezzo(install("--set", "count=1", "--set", "text=first")...), 0)
			says(t, u.mezzo(install("--set", "text=second")...), 0, `text: "first" -> "second"`, `unchanged: count="1"`, "task.env.TEXT")
			u.serving("again", 1)
			says(t, u.mezzo(install("--reset", "count")...), 0)
			u.serving("again", 2)
			u.shows("again", "second")
		},
		"scaling after a secret's rollback": func(t *testing.T, u *user) {
			set := func(value string) {
				cmd := c.Cmd(t, append([]string{"job", "secret", "set", "word"}, u.flags...)...)
				cmd.Stdin = strings.NewReader(value)
				must(t, cmd.Run())
			}
			set("good")
			says(t, u.run("scaled", page("echo $WORD", `secret "word" { env = "WORD" }`)+quick), 0)
			set("bad")
			says(t, u.mezzo("job", "rollback", "scaled"), 0)
			says(t, u.mezzo("job", "scale", "scaled", "2"), 0)
			u.await("scaled", "no old instances", func(s api.Status) bool { return s.Serving == 2 && s.Instances[0].Version < s.Number })
			u.shows("scaled", "good")
		},
		"install from a server": func(t *testing.T, u *user) {
			dir := t.TempDir()
			cluster.Write(t, dir, "mine.hcl", says(t, u.mezzo("install", "hello", "--show"), 0))
			cluster.Write(t, dir, "index.txt", "mine\n")
			catalog := httptest.NewServer(http.FileServer(http.Dir(dir)))
			defer catalog.Close()
			for _, where := range []string{dir, catalog.URL} {
				says(t, u.mezzo("install", "--catalog", where), 0, "mine", "A web page")
				says(t, u.mezzo("install", "--catalog", where, "other"), 1, "no package")
			}
			says(t, u.mezzo("install", "--catalog", catalog.URL, "mine", "--set", "count=1", "--set", "text=$(id)", "-d"), 0)
			u.serving("hello", 1)
			u.shows("hello", "$(id)")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newUser(t, leader.Login{}, s))
		})
	}
}
