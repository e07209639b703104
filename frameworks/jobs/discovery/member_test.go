package discovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// replica returns an instance of shop/db. Its ID and its address end with the serial number.
func replica(serial, index int, phase job.Phase, unmet job.Condition) *job.Instance {
	return &job.Instance{
		ID: fmt.Sprint("shop_db.abcdefgh-", serial), Job: "shop/db", Index: index, Phase: phase, Unmet: unmet,
		Address: "10.0.0.1", IP: fmt.Sprint("10.64.1.", serial), Hostname: fmt.Sprint("host", serial),
	}
}

// replicas returns shop/db with one ready instance, and two that aren't.
func replicas() job.Change {
	c := member("shop/db", "", "my_db", "example.com")
	c.Jobs[0].Wanted, c.Jobs[0].Versions[0].Spec.Type = 3, job.Service
	c.Instances = []*job.Instance{replica(1, 0, job.Running, 0), replica(2, 1, job.Running, job.Ready), replica(3, 2, job.Starting, 0)}
	return c
}

func TestNamesOfMembers(t *testing.T) {
	t.Parallel()
	withPeers(t, func(change func(job.Change), ask func(from, name string) []string) {
		want := func(from, name string, addresses ...string) {
			t.Helper()
			if got := ask(from, name); !slices.Equal(slices.Sorted(slices.Values(got)), addresses) {
				t.Errorf("%s asks for %s, and gets %v, not %v", from, name, got, addresses)
			}
		}
		change(member("shop/web", "10.64.0.1"))
		change(member("blog/web", "10.64.0.2"))
		change(replicas())
		want("shop/web", "db", "10.64.1.1")
		for _, name := range []string{"tasks.db", "tasks.my_db", "tasks.db.shop", "tasks.db.shop.team.mezzo."} {
			want("shop/web", name, "10.64.1.1", "10.64.1.2", "10.64.1.3")
		}
		for _, name := range []string{"1.db.shop", "1.db.shop.team.mezzo.", "shop-db-2", "shop_db_2", "HOST2"} {
			want("blog/web", name, "10.64.1.2")
		}
		for _, name := range []string{"3.db", "01.db", "-1.db", "shop-db-0", "shop-db-4", "tasks.example.com", "1", "tasks"} {
			want("shop/web", name)
		}

		change(job.Change{Instances: []*job.Instance{replica(4, 0, job.Running, job.Ready)}})
		want("shop/web", "0.db", "10.64.1.1")
		change(job.Change{Instances: []*job.Instance{replica(1, 0, job.Draining, 0), replica(4, 0, job.Running, 0)}})
		want("shop/web", "0.db", "10.64.1.4")
		want("shop/db", "0.db", "10.64.1.1")
		change(job.Change{Instances: []*job.Instance{replica(2, 1, job.Failed, 0)}})
		want("shop/web", "1.db")
		want("shop/web", "host2")

		change(member("db/tasks", "10.64.0.3"))
		change(member("shop/db/2", "10.64.0.4"))
		change(member("tasks/db", "10.64.0.5"))
		change(member("shop-db-1", "10.64.0.6"))
		want("shop/web", "tasks.db", "10.64.0.3")
		want("shop/web", "2.db", "10.64.0.4")
		want("shop/web", "db.tasks", "10.64.0.5")
		want("shop/web", "0.db.tasks", "10.64.0.5")
		want("shop/web", "shop-db-1", "10.64.0.6")
	})
}

func TestHostNamesOfDispatches(t *testing.T) {
	t.Parallel()
	withPeers(t, func(change func(job.Change), ask func(from, name string) []string) {
		dispatch := func(parent, hostname, id, ip string) {
			t.Helper()
			template := job.Spec{Name: parent, Type: job.Batch, Parameters: []job.Parameter{{Name: "A", Default: &id}}}
			template.Task = job.Task{Command: "true", Networks: []string{"cluster"}, Hostname: hostname}
			if err := template.Normalize(); err != nil {
				t.Fatal(err)
			}
			spec, err := template.Dispatch(job.Dispatch{ID: id})
			if err != nil {
				t.Fatal(err)
			}
			c := member(spec.Name, ip)
			c.Jobs[0].Versions[0].Spec = spec
			change(c)
		}
		dispatch("a/worker", "{id}", "node1", "10.64.0.1")
		dispatch("a/worker", "{id}", "node2", "10.64.0.2")
		dispatch("b/worker", "{id}", "node1", "10.64.0.3")
		dispatch("b/worker", "", "plain", "10.64.0.4")
		head := member("a/head", "10.64.0.5")
		head.Jobs[0].Versions[0].Spec.Task.Dispatches = []string{"a/worker"}
		change(head)
		change(member("a/web", "10.64.0.6"))
		for _, c := range []struct{ from, name, want string }{
			{"a/worker/dispatch-node2", "node1", "10.64.0.1"},
			{"a/head", "node2", "10.64.0.2"},
			{"b/worker/dispatch-plain", "node1", "10.64.0.3"},
			{"b/worker/dispatch-node1", "node2", ""},
			{"b/worker/dispatch-node1", "plain", ""},
			{"a/web", "node1", ""},
		} {
			if got := strings.Join(ask(c.from, c.name), " "); got != c.want {
				t.Errorf("%s asks for %s, and gets %q, not %q", c.from, c.name, got, c.want)
			}
		}
	})

	plain := job.Spec{Name: "web", Task: job.Task{Command: "true", Networks: []string{"cluster"}, Hostname: "{id}"}}
	if err := plain.Normalize(); err == nil || !strings.Contains(err.Error(), "needs a job with parameters") {
		t.Errorf("a job without parameters has the hostname {id}, and the error is %v", err)
	}
}

func TestQueryWaitsForStartingMember(t *testing.T) {
	t.Parallel()
	withPeers(t, func(change func(job.Change), ask func(from, name string) []string) {
		db := replicas()
		db.Instances[2].IP = ""
		change(db)
		answer := make(chan []string)
		go func() { answer <- ask("shop/db", "2.db.shop.team.mezzo.") }()
		time.Sleep(startWait / 50)
		change(replicas())
		if got := <-answer; !slices.Equal(got, []string{"10.64.1.3"}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestWhatOtherTeamsSeeOfMembers(t *testing.T) {
	t.Parallel()
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		public := &Public{}
		server := NewTaskDNS(nil, &DNS{Domain: "mezzo.", Public: public}, "")
		server.SetTeams([]*Directory{team, {Store: team.Store, Team: "other"}})
		want := func(asker, name string, kind uint16, answer string) {
			t.Helper()
			query := new(dns.Msg).SetQuestion(name+".team.mezzo.", kind).SetEdns0(taskdns.SmallDatagram, false)
			taskdns.Sign(query, asker+".mezzo")
			var got []string
			for _, r := range server.reply(query, true, false).Answer {
				got = append(got, dns.Field(r, 1))
			}
			if strings.Join(got, " ") != answer {
				t.Errorf("%s asks for %s, and gets %v, not %q", asker, name, got, answer)
			}
		}
		const reverse = "2.1.64.10.in-addr.arpa"
		change(replicas())
		want("team", reverse, dns.TypePTR, "1.db.shop.team.mezzo.")
		want("team", "9.1.64.10.in-addr.arpa", dns.TypePTR, "")
		want("other", "1.db.shop", dns.TypeA, "")

		exposed := replicas()
		exposed.Jobs[0].Versions[0].Spec.Task.Expose = []job.Exposure{{Port: "5432", Teams: []string{"other"}}}
		change(exposed)
		want("other", "1.db.shop", dns.TypeA, "10.64.1.2")
		want("other", "tasks.db.shop", dns.TypeA, "")
		change(member("shop/db/2", "10.64.0.4"))
		want("other", "2.db.shop", dns.TypeA, "")
		want("team", "3.1.64.10.in-addr.arpa", dns.TypePTR, "abcdefgh-3.db.shop.team.mezzo.")

		public.Set([]*Directory{team})
		for _, name := range []string{"host2", "shop-db-2"} {
			want("team", name, dns.TypeA, "10.64.1.2")
			want("other", name, dns.TypeA, "")
		}
		want("other", reverse, dns.TypePTR, "")
	})
}
