//go:build linux

package network

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// onPrivate puts a task on the network cluster, and on the private networks that the value of the label names.
func onPrivate(value string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		joining(clusternet.Name)(t)
		withNetworkLabel(clusternet.PrivateLabel, value)(t)
	}
}

// serveOnMachine serves "outside" over HTTP, and returns the URL at which containers get that.
func serveOnMachine(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp4", ":0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "outside") }))
	return fmt.Sprintf("http://169.254.1.1:%d/file", listener.Addr().(*net.TCPAddr).Port)
}

// leasedZones returns the zone of each block that the only agent has or keeps.
func leasedZones(c *cluster.Cluster) (zones []string, err error) {
	var list []struct{ Name string }
	if err := cluster.GetJSON(c.Address, "/documents", &list); err != nil {
		return nil, err
	}
	var document struct{ Data []byte }
	for _, d := range list {
		if strings.HasPrefix(d.Name, "leases/") {
			if err := cluster.GetJSON(c.Address, "/documents/cluster/"+d.Name, &document); err != nil {
				return nil, err
			}
		}
	}
	var lease struct{ Blocks, Withdrawn []struct{ Zone string } }
	err = json.Unmarshal(document.Data, &lease)
	for _, b := range slices.Concat(lease.Blocks, lease.Withdrawn) {
		zones = append(zones, b.Zone)
	}
	return zones, err
}

// Private networks hold after the plugin and the agent were killed. An internal task gets its download, but can't repeat it.
// Networks without tasks give their addresses back, and get others with their next task.
func TestPrivateNetworksHold(t *testing.T) { //nolint:paralleltest // it looks at all interfaces
	c := newWithClusterNetwork(t, `range = "10.250.0.0/16"`, nil)
	a := c.Agents[0]
	c.Site.Agent = "fetcher_isolation = true"
	cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
	c.Start()
	f, url := cluster.Subscribe(t, c, ofPrincipal("shop")), serveOnMachine(t)
	f.Run(cluster.Shell("db", greeter, onPrivate("back/internal")))
	f.Run(cluster.Shell("plain", greeter, joining(clusternet.Name)))
	probe := fmt.Sprintf(`for server in %s %s; do busybox nc -w 20 $server 80 </dev/null >/dev/null && echo open || echo refused; done
		busybox wget -Y off -qO- %s || echo refused; cat file`, clusterAddress(t, f, "db"), clusterAddress(t, f, "plain"), url)
	expect := func(id, networks string, want ...string) {
		t.Helper()
		out := f.Output(a, id, probe, onPrivate(networks), cluster.Fetching(&mesos.CommandInfo_URI{Value: &url}))
		if got := strings.Fields(out); !slices.Equal(got, want) {
			t.Errorf("on %q, the database, an ordinary task, the machine and the download give %q, want %q", networks, got, want)
		}
	}
	expect("app", "back/internal,front", "open", "open", "outside", "outside")
	killClusterPlugin(t, a)
	expect("worker", "back/internal", "open", "refused", "refused", "outside")
	a.Kill()
	c.Restart(a)
	expect("proxy", "front", "refused", "open", "outside", "outside")
	expect("preview", "pr;sealed", "refused", "refused", "outside", "outside")

	kept := []string{clusternet.Private{Networks: []clusternet.PrivateNetwork{{Name: "back", Internal: true}}}.Zone(), ""}
	cluster.Within(t, 2*time.Minute, "the leader frees the blocks of ended zones", func() error {
		if zones, err := leasedZones(c); !slices.Equal(zones, kept) {
			return errors.Join(fmt.Errorf("the agent has blocks of the zones %q, want %q", zones, kept), err)
		}
		return nil
	})
	expect("next-preview", "pr;sealed", "refused", "refused", "outside", "outside")
	expect("next-app", "back/internal,front", "open", "open", "outside", "outside")
}

// BenchmarkProject compares a TCP connection between two services of a Compose project with the same under another release, whose
// programs are in MEZZO_RELEASE_BIN. Each iteration measures both once, so use about -benchtime 21x.
func BenchmarkProject(b *testing.B) {
	release, rounds := os.Getenv("MEZZO_RELEASE_BIN"), 0
	if release == "" {
		b.Skip("set MEZZO_RELEASE_BIN to the folder with a release's programs")
	}
	for b.Loop() {
		rounds++
	}
	variables := fmt.Sprintf("rounds=%d release=%q", min(rounds, 90), release)
	out := lan.RunMachines(b, b.TempDir(), variables+lan.Source(b, "testdata/project.sh"))
	figures := map[string][]float64{}
	for _, match := range regexp.MustCompile(`(?m)^(near|far) ([\d.]+) ([\d.]+)$`).FindAllStringSubmatch(out, -1) {
		today, _ := strconv.ParseFloat(match[2], 64)
		before, _ := strconv.ParseFloat(match[3], 64)
		for unit, value := range map[string]float64{"-Mbit/s": today / 1e6, "-release-Mbit/s": before / 1e6, "-ratio": today / before} {
			figures[match[1]+unit] = append(figures[match[1]+unit], value)
		}
	}
	if len(figures["far-ratio"]) == 0 {
		b.Fatalf("no figures in:\n%s", out)
	}
	b.Logf("the ratio of each round: %.2f on one machine, %.2f between two", figures["near-ratio"], figures["far-ratio"])
	b.ReportMetric(0, "ns/op")
	for unit, all := range figures {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], unit)
	}
}
