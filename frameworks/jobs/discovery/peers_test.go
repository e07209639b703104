package discovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// member returns the change that adds a job on the "cluster" network, with one ready instance.
func member(name, ip string, aliases ...string) job.Change {
	spec := job.Spec{Name: name, Aliases: aliases, Task: job.Task{Networks: []string{"cluster"}, ClusterNetwork: true}}
	return job.Change{
		Jobs:      []*job.Job{{Name: name, Versions: []*job.Version{{Number: 1, Spec: spec}}}},
		Instances: []*job.Instance{{ID: taskOf(name), Job: name, Phase: job.Running, Address: "10.0.0.1", IP: ip}},
	}
}

// withPeers runs a test with two helpers. change applies a change to the team's state.
// ask resolves a name as the first instance of the job "from" would, and returns the addresses.
func withPeers(t *testing.T, test func(change func(job.Change), ask func(from, name string) []string)) {
	t.Helper()
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		server := NewTaskDNS(nil, &DNS{Domain: "mezzo."}, "")
		server.SetTeams([]*Directory{team})
		test(change, func(from, name string) []string {
			return strings.Fields(strings.TrimSuffix(askAs(server, taskOf(from), name), "lasting"))
		})
	})
}

func TestAliases(t *testing.T) {
	t.Parallel()
	withPeers(t, func(change func(job.Change), ask func(from, name string) []string) {
		want := func(from, name string, addresses ...string) {
			t.Helper()
			if got := ask(from, name); !slices.Equal(slices.Sorted(slices.Values(got)), addresses) {
				t.Errorf("%s asks for %s, and gets %v, not %v", from, name, got, addresses)
			}
		}
		change(member("shop/web", "10.64.0.1"))
		change(member("shop/my-db", "10.64.0.2", "my_db", "store", "db.local"))
		change(member("shop/cache", "10.64.0.3", "store"))
		change(member("shop/eu/web", "10.64.0.4"))
		change(member("blog/web", "10.64.0.5"))
		change(member("store", "10.64.0.6", "mail"))
		want("shop/web", "My_DB", "10.64.0.2")
		want("shop/web", "db.local", "10.64.0.2")
		want("shop/web", "store", "10.64.0.2", "10.64.0.3")
		want("shop/web", "store.team.mezzo.", "10.64.0.6")
		want("shop/web", "mail", "10.64.0.6")
		want("shop/eu/web", "my_db", "10.64.0.2")
		want("blog/web", "my_db")
		want("blog/web", "store", "10.64.0.6")

		change(job.Change{Jobs: []*job.Job{{Name: "shop/my-db", Wanted: 1}}})
		want("shop/web", "my_db", "10.64.0.2")
		change(member("shop/my-db", "10.64.0.2", "sql"))
		want("shop/web", "my_db")
		want("shop/web", "sql", "10.64.0.2")
		change(job.Change{Removed: []string{"shop/cache"}})
		want("shop/web", "store", "10.64.0.6")

		change(member("shop/new", "10.64.0.7", "my-db"))
		want("shop/web", "my-db", "10.64.0.2")
		change(job.Change{Jobs: []*job.Job{{Name: "shop/my-db", Stopped: true}}})
		want("shop/web", "my-db", "10.64.0.7")
	})
}

func TestPeersResolveBeforeTheyAreReady(t *testing.T) {
	t.Parallel()
	withPeers(t, func(change func(job.Change), ask func(from, name string) []string) {
		want := func(from, name string, addresses ...string) {
			t.Helper()
			if got := ask(from, name); !slices.Equal(got, addresses) {
				t.Errorf("%s asks for %s, and gets %v, not %v", from, name, got, addresses)
			}
		}
		web, db := member("shop/web", "10.64.0.1"), member("shop/db", "10.64.0.2")
		web.Instances[0].Unmet, db.Instances[0].Unmet = job.Ready, job.Healthy
		change(web)
		change(db)
		change(member("blog/web", "10.64.0.3"))
		want("shop/web", "db", "10.64.0.2")
		want("shop/db", "web", "10.64.0.1")
		want("shop/db", "db", "10.64.0.2")
		want("blog/web", "db.shop")

		change(job.Change{Instances: []*job.Instance{{ID: "shop_db.abcdefgh-2", Job: "shop/db", Phase: job.Running, IP: "10.64.0.4"}}})
		want("shop/web", "db", "10.64.0.4")
		for range 10 {
			want("shop/db", "db", "10.64.0.2", "10.64.0.4")
		}
	})
}

func TestQueryWaitsForStartingPeer(t *testing.T) {
	t.Parallel()
	withPeers(t, func(change func(job.Change), ask func(from, name string) []string) {
		change(member("shop/web", "10.64.0.1"))
		db := member("shop/db", "")
		db.Instances[0].Phase = job.Starting
		change(db)
		if got := ask("shop/web", "db"); len(got) > 0 {
			t.Errorf("got %v for an instance without an address", got)
		}
		answer := make(chan []string)
		go func() { answer <- ask("shop/web", "db") }()
		time.Sleep(peerWait / 20)
		change(member("shop/db", "10.64.0.2"))
		if got := <-answer; !slices.Equal(got, []string{"10.64.0.2"}) {
			t.Errorf("got %v", got)
		}
	})
}
