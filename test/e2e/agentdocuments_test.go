//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const permissivePolicy = "package mezzo.authz\n\nallow := true\n"

// permissiveFolder returns a folder with policies that allow everything.
func permissiveFolder(t *testing.T) string {
	t.Helper()
	return filepath.Dir(cluster.Write(t, t.TempDir(), "main.rego", permissivePolicy))
}

// createDocument writes a document that doesn't exist yet.
func createDocument(t *testing.T, c *cluster.Cluster, key document.Key, audience document.Audience, data []byte) {
	t.Helper()
	body, _ := json.Marshal(replica.WriteRequest{Changes: []document.Change{{Key: key, Audience: audience, Data: data}}})
	if r := cluster.Ask(t, http.MethodPost, c.Address, replica.Path, "application/json", body); r.Status != http.StatusOK {
		t.Fatalf("write %s: %d %s", key, r.Status, r.Body)
	}
}

// rewriteConfig replaces the first occurrence of old with next in a configuration file.
func rewriteConfig(t *testing.T, path, old, next string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), old) {
		t.Fatalf("%s has no %q: %v", path, old, err)
	}
	cluster.Write(t, filepath.Dir(path), filepath.Base(path), strings.Replace(string(text), old, next, 1))
}

func TestAgentStartsWithItsDocuments(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{AgentAuthorizer: true, Policies: permissiveFolder(t)})
	a := c.Agents[0]
	rewriteConfig(t, a.Config, "config {", "config {\n    shared = true")
	c.Start()
	flags := func() string {
		r := cluster.Ask(t, http.MethodGet, a.Address, "/flags", "", nil)
		return fmt.Sprint(r.Status, " ", r.Body)
	}
	awaitText(t, flags, `^200 `)
	pushed, _ := policyset.Set{"main.rego": permissivePolicy + `deny contains "pushed rule" if input.action == "view_flags"`}.Encode()
	createDocument(t, c, document.Key{Owner: "opa", Name: policyset.Document}, document.Cluster, pushed)
	awaitText(t, flags, `^403 .*pushed rule`)

	c.Master.End(syscall.SIGTERM)
	a.Kill()
	a.Start()
	cluster.Eventually(t, "the agent listens", func() error { return cluster.GetJSON(a.Address, "/version", new(any)) })
	awaitText(t, flags, `^403 .*pushed rule`)
	c.Master.Start()
	c.Wait()
}

func TestLeaderDeletesEntriesOfFormerAgents(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, Agents: 2})
	var state struct{ Slaves []struct{ ID, PID string } }
	if err := c.Get("/slaves", &state); err != nil {
		t.Fatal(err)
	}
	createDocument(t, c, document.Key{Owner: "net", Name: "leases"}, document.Cluster, nil)
	staying := ""
	for _, a := range state.Slaves {
		createDocument(t, c, document.Key{Owner: "net", Name: document.AgentEntry(a.ID)}, document.Cluster, []byte("key"))
		if strings.HasSuffix(a.PID, c.Agents[0].Address) {
			staying = a.ID
		}
	}
	c.Agents[1].End(syscall.SIGUSR1)
	awaitText(t, func() string {
		list := cluster.Ask(t, http.MethodGet, c.Address, replica.Path, "", nil).Body
		return strings.Join(regexp.MustCompile(`agents/[\w-]+`).FindAllString(list, -1), " ")
	}, "^agents/"+staying+"$")
}

func TestStatusShowsDrift(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{AgentAuthorizer: true, Policies: permissiveFolder(t)})
	own := permissiveFolder(t)
	rewriteConfig(t, c.Agents[0].Config, c.Site.Policies, own)
	c.Start()
	jobs := c.StartJobs()
	createDocument(t, c, replica.Schedulers, document.Masters, fmt.Appendf(nil, `{"schedulers": [{"raft": "127.0.0.1:1", "api": %q}]}`, jobs.Address))
	status := func() string { return c.Mezzo("status").String() }
	awaitText(t, status, `(?s)Healthy: +yes.*\nmaster +\S+ +\w{12} .*\nscheduler +\S+ +- +\w+ +- +`+jobs.Address+`\nagent +\S+ +\w{12} `)

	cluster.Write(t, own, "more.rego", "package mezzo.authz\n\n"+`deny contains "old rule" if input.action == "run_task"`)
	awaitText(t, status, `(?s)exit status 1.*Problem: +on the agent \S+: the policies differ`)
	if err := os.Remove(filepath.Join(own, "more.rego")); err != nil {
		t.Fatal(err)
	}
	awaitText(t, status, `Healthy: +yes`)
	type daemon struct{ Kind, Policies string }
	all := decode[struct{ Daemons []daemon }](t, c.Mezzo("status", "-o", "json").Stdout).Daemons
	if len(all) != 3 || all[0].Policies == "" || all[1] != (daemon{"agent", all[0].Policies}) {
		t.Errorf("the daemons are %+v", all)
	}
}

// The shipped configuration of Prometheus finds all daemons, and follows a failover.
func TestPrometheusFindsAllDaemons(t *testing.T) {
	t.Parallel()
	c, masters := cluster.StartThreeMasters(t, cluster.Site{})
	jobs := c.StartJobs()
	createDocument(t, c, replica.Schedulers, document.Masters, fmt.Appendf(nil, `{"schedulers": [{"raft": "127.0.0.1:1", "api": %q}]}`, jobs.Address))
	awaitText(t, func() string { return c.Mezzo("status").String() }, `(?s)Healthy: +yes.*(\nmaster +\S+ +\w{12} [^\n]+){3}`)
	shipped := strings.NewReplacer(
		"10.0.0.1:5050", masters[0], "10.0.0.2:5050", masters[1], "10.0.0.3:5050", masters[2], "https", "http", "15s", "1s",
		"alerts.yml", filepath.Join(cluster.Suite.Root, "deploy/monitoring/alerts.yml"),
		"/etc/prometheus/mezzo-secret", cluster.Write(t, c.Dir, "secret", "unused"), "ca_file: /etc/prometheus/mezzo-ca.pem", "server_name: unused",
	).Replace(textOf(cluster.Suite.Root, "deploy/monitoring/prometheus.yml")())
	await := runPrometheus(t, shipped)
	await(`count(up{daemon="master"} == 1) == 3`)
	await(`mezzo_jobs_leader{daemon="scheduler"} == 1`)
	await(`mezzo_agent_disk_full{daemon="agent", via=""}`)

	first := c.Address
	c.SignalMaster(first, syscall.SIGSTOP)
	defer c.SignalMaster(first, syscall.SIGCONT)
	c.AwaitLeader(masters, first)
	await(fmt.Sprintf(`up{daemon="agent", via=%q} == 1`, c.Address))
	await(fmt.Sprintf(`up{daemon="agent", via=%q} == 0`, first))
	await(fmt.Sprintf(`ALERTS{alertname="MezzoDaemonDown", instance=%q} and on () absent(ALERTS{alertname="MezzoMachineDown"})`, first))
}
