package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// withDNS calls test with functions that change a team's state, and that look up one of its jobs.
func withDNS(t *testing.T, test func(change func(job.Change), ask func(name string) []dns.RR)) {
	t.Helper()
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		d := &DNS{Domain: "mezzo.", Teams: map[string]*Directory{"team": team}}
		test(change, func(name string) []dns.RR {
			return d.reply(new(dns.Msg).SetQuestion(name+".team.mezzo.", dns.TypeA), true).Answer
		})
	})
}

func withDirectory(t *testing.T, test func(d *Directory, change func(job.Change))) {
	t.Helper()
	s, err := store.Open(store.Options{Dir: t.TempDir(), API: "http://localhost", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	ctx, stop := context.WithCancel(t.Context())
	s.Lead(ctx, func(_ context.Context, commit store.Commit) {
		defer stop()
		test(&Directory{Store: s, Team: "team"}, func(c job.Change) {
			if err := commit("team", c); err != nil {
				t.Error(err)
			}
		})
	})
}

func addJob(c *job.Change, name string, instances int) {
	c.Jobs = append(c.Jobs, &job.Job{Name: name, Versions: []*job.Version{{Number: 1}}})
	for n := range instances {
		c.Instances = append(c.Instances, &job.Instance{ID: fmt.Sprint(name, n), Job: name, Phase: job.Running, Address: fmt.Sprintf("10.0.%d.%d", n/256, n%256)})
	}
}

// All teams' queries wait in one line, and a team can change its state before each of them.
func TestQueriesStayCheapAfterChanges(t *testing.T) { //nolint:paralleltest // it counts allocations
	withDNS(t, func(change func(job.Change), ask func(string) []dns.RR) {
		var c job.Change
		for n := range 2000 {
			addJob(&c, fmt.Sprint("shop/", n), 0)
		}
		addJob(&c, "large", job.MaxCount)
		change(c)
		for name, records := range map[string]int{"missing": 0, "large": maxRecords} {
			allocations := testing.AllocsPerRun(5, func() {
				if change(job.Change{}); len(ask(name)) != records {
					t.Errorf("%s: want %d records", name, records)
				}
			})
			if int(allocations) > 1000+5*records {
				t.Errorf("%s: a change and a query take %v allocations", name, allocations)
			}
		}
	})
}

func TestJobsWithTheSameNameInDNS(t *testing.T) {
	t.Parallel()
	withDNS(t, func(change func(job.Change), ask func(string) []dns.RR) {
		var c job.Change
		addJob(&c, "db.shop", 1)
		addJob(&c, "shop/db", 2)
		addJob(&c, "shops/db", 3)
		for n, next := range []job.Change{c, {Removed: []string{"shop/db"}}, {Removed: []string{"db.shop"}}} {
			if change(next); len(ask("db.shop")) != 2-n {
				t.Errorf("after change %d: got %v", n, ask("db.shop"))
			}
		}
	})
}
