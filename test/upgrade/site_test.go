//go:build linux

package upgrade

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

var (
	operator = cluster.Login{Principal: "operator", Secret: "operator-secret"}
	team     = cluster.Login{Principal: "web", Secret: "web-secret"} // the release's policies define this team

	plugins = []string{"allocator-drf", "authorizer-opa", "isolator-cgroups", "isolator-disk", "volume-local"}
)

// site is three masters, two agents and a job scheduler, with the release's configurations and policies. Its Address is the leader's.
type site struct {
	*cluster.Cluster

	release string // the folder with the release's programs
	configs string // the folder with the release's configurations
	masters []*master
	jobs    *cluster.Jobs
}

type master struct {
	*cluster.Daemon

	address, raft string
}

func startSite(t *testing.T) *site {
	s := &site{Cluster: &cluster.Cluster{T: t, Dir: t.TempDir()}, release: releaseBin(t)}
	s.Site = cluster.Site{Operator: operator, Plugins: filepath.Join(s.Dir, "plugins")}
	s.configs = filepath.Join(recorded.Checkout(t, recorded.Release, "configs"), "configs")
	// Plugins run as separate users, which need access to the policy folder.
	recorded.Must(t, os.Chmod(filepath.Dir(s.Dir), 0o755), os.Chmod(s.Dir, 0o755), os.Mkdir(s.Site.Plugins, 0o755),
		os.CopyFS(filepath.Join(s.Dir, "policies"), os.DirFS(filepath.Join(s.configs, "policies"))))
	var credentials []string
	for _, l := range []cluster.Login{operator, team} {
		credentials = append(credentials, fmt.Sprintf(`{"principal": %q, "secret": %q}`, l.Principal, l.Secret))
		recorded.Must(t, os.WriteFile(filepath.Join(s.Dir, l.Principal), []byte(l.Secret), 0o600))
	}
	recorded.Must(t, os.WriteFile(filepath.Join(s.Dir, "credentials"), []byte(`{"credentials": [`+strings.Join(credentials, ",")+"]}"), 0o600))
	s.installPlugins(s.release)
	s.configureMasters()
	s.configureAgents()
	s.configureJobs()
	t.Cleanup(s.stop)
	s.start()
	return s
}

// configure writes a copy of one of the release's configuration files, with its paths changed to this site's folders.
// The edits are pairs of old and new text.
func (s *site) configure(name, shipped string, edits ...string) string {
	text, err := os.ReadFile(filepath.Join(s.configs, shipped))
	recorded.Must(s.T, err)
	edits = append(edits, "/var/lib/mezzo", filepath.Join(s.Dir, name), "/etc/mezzo", s.Dir)
	return cluster.Write(s.T, s.Dir, name+".hcl", strings.NewReplacer(edits...).Replace(string(text)))
}

// daemon configures a master or an agent, and locks its plugins.
func (s *site) daemon(kind, name, address, settings string, edits ...string) *cluster.Daemon {
	block := fmt.Sprintf("\n%s {\nlisten = %q\nplugin_dir = %q\nauthentication \"basic\" { credentials_file = %q }\n%s",
		kind, address, s.Site.Plugins, filepath.Join(s.Dir, "credentials"), settings)
	config := s.configure(name, kind+".hcl", append(edits, "\n"+kind+" {", block)...)
	says(s.T, run(s.release, nil, "", "plugin", "lock", config))
	d := cluster.NewDaemon(s.T, name, s.Dir, kind, config)
	d.Bin = s.release
	return d
}

func (s *site) configureMasters() {
	key := cluster.RaftKey(s.T, s.Dir)
	for n := range 3 {
		m := &master{address: cluster.FreeAddress(s.T), raft: cluster.FreeAddress(s.T)}
		m.Daemon = s.daemon("master", fmt.Sprint("master", n), m.address,
			fmt.Sprintf("raft_listen = %q\nraft_key_file = %q\nelection_timeout = \"3s\"", m.raft, key))
		s.masters = append(s.masters, m)
	}
}

// configureAgents gives the second agent user namespaces.
func (s *site) configureAgents() {
	for n := range 2 {
		a := &cluster.Agent{Dir: filepath.Join(s.Dir, fmt.Sprint("agent", n)), Address: cluster.FreeAddress(s.T)}
		settings := fmt.Sprintf("hostname = \"agent%d\"\nresources = %q\nuser_namespaces = %t", n, cluster.DefaultResources, n == 1)
		a.Daemon = s.daemon("agent", fmt.Sprint("agent", n), a.Address, settings,
			`["127.0.0.1:5050"]`, s.masterList(), "/var/lib/mezzo/agent", a.WorkDir(),
			`plugin "volume" "local" {}`, "plugin \"volume\" \"local\" {\nconfig { size = \"16MiB\" }\n}\nplugin \"isolator\" \"disk\" {}")
		s.Agents = append(s.Agents, a)
	}
}

func (s *site) configureJobs() {
	s.jobs = &cluster.Jobs{Address: cluster.FreeAddress(s.T)}
	login := func(l cluster.Login) string {
		return fmt.Sprintf("principal = %q\nsecret_file = %q\n", l.Principal, filepath.Join(s.Dir, l.Principal))
	}
	config := s.configure("jobs", "jobs.hcl", "127.0.0.1:5057", cluster.FreeAddress(s.T), `":5055"`, strconv.Quote(cluster.FreeAddress(s.T)), `team "default" {`,
		fmt.Sprintf("listen = %q\nmasters = %s\nteam \"web\" {\nrole = \"eng/web\"\n%s}\nteam \"default\" {\n%s", s.jobs.Address, s.masterList(), login(team), login(operator)))
	s.jobs.Daemon = cluster.NewDaemon(s.T, "jobs", s.Dir, "job", "scheduler", config)
	s.jobs.Bin = s.release
}

func (s *site) addresses() (all []string) {
	for _, m := range s.masters {
		all = append(all, m.address)
	}
	return all
}

func (s *site) masterList() string { return `["` + strings.Join(s.addresses(), `", "`) + `"]` }

// installPlugins replaces the plugins' files the way a package does, so running processes keep their old executables.
func (s *site) installPlugins(from string) {
	for _, name := range plugins {
		recorded.Run(s.T, from, "install", name, s.Site.Plugins)
	}
}

func (s *site) start() {
	first := s.masters[0]
	says(s.T, run(s.release, nil, "", "master", "init", first.Args[1]))
	for _, m := range s.masters {
		m.Start()
	}
	s.awaitMasters(1)
	for _, m := range s.masters[1:] {
		cluster.Eventually(s.T, m.Name+" listens", func() error {
			conn, err := net.Dial("tcp", m.raft)
			if err != nil {
				return err
			}
			return conn.Close()
		})
		says(s.T, s.as(operator, s.release).mezzo("master", "join", m.raft))
	}
	for _, a := range s.Agents {
		a.Start()
	}
	s.jobs.Start()
	s.await()
}

func (s *site) awaitMasters(n int) {
	s.T.Helper()
	s.as(operator, s.release).await(fmt.Sprintf("%d of %[1]d healthy", n), "master", "list")
}

// await waits until all daemons work together, and sets the leader's address.
func (s *site) await() {
	s.T.Helper()
	s.awaitMasters(len(s.masters))
	cluster.Within(s.T, 2*cluster.Timeout, "a leader has all agents", func() error {
		i := slices.IndexFunc(s.masters, func(m *master) bool {
			var metrics map[string]float64
			err := cluster.GetJSON(m.address, "/metrics/snapshot", &metrics, operator.Header()...)
			return err == nil && metrics["master/elected"] == 1 && int(metrics["master/slaves_active"]) == len(s.Agents)
		})
		if i < 0 {
			return errors.New("there is none")
		}
		s.Address = s.masters[i].address
		return nil
	})
	s.as(team, s.release).await("", "job", "status")
}

// stop ends the job scheduler, the agents with their tasks, and the masters.
func (s *site) stop() {
	if s.jobs.Running() {
		s.jobs.End(syscall.SIGTERM)
	}
	s.Master = s.masters[0].Daemon
	s.End()
	for _, m := range s.masters {
		if m.Running() {
			m.End(syscall.SIGTERM)
		}
	}
	for _, a := range s.Agents {
		s.CheckNothingLeft(a)
	}
}

// user is a logged-in user who runs either the release's `mezzo` binary or the current one.
type user struct {
	t   *testing.T
	bin string
	env []string
}

func (s *site) as(l cluster.Login, bin string) user {
	return user{s.T, bin, []string{
		"MEZZO_MASTER=" + strings.Join(s.addresses(), ","), "MEZZO_SCHEDULER=" + s.jobs.Address,
		"MEZZO_PRINCIPAL=" + l.Principal, "MEZZO_SECRET_FILE=" + filepath.Join(s.Dir, l.Principal),
	}}
}

func (u user) mezzo(args ...string) cluster.Result { return run(u.bin, u.env, "", args...) }

// await repeats a command until it succeeds and its output contains the given text.
func (u user) await(text string, args ...string) {
	u.t.Helper()
	cluster.Within(u.t, 2*cluster.Timeout, fmt.Sprintf("mezzo %s prints %q", args, text), func() error {
		if r := u.mezzo(args...); r.Status != 0 || !strings.Contains(r.Stdout, text) {
			return errors.New(r.String())
		}
		return nil
	})
}
