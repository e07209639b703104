package discovery

import (
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// rosterFor sends a query as the resolver of shop/web would. It returns the reply's roster, if there is one.
func rosterFor(server *TaskDNS, team, name string, option taskdns.Option, value string) (taskdns.Roster, bool) {
	query := new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(taskdns.SmallDatagram, false)
	taskdns.Asker.Add(query, taskOf("shop/web"))
	option.Add(query, value)
	taskdns.Sign(query, team+".mezzo")
	m := server.reply(query, true, false)
	for _, record := range slices.Concat(m.Answer, m.Extra) {
		if r, ok := taskdns.RosterIn(record); ok {
			return r, true
		}
	}
	return taskdns.Roster{}, false
}

// shopOfServices is like shop, but makes every job a service, except for db, which is a batch job.
func shopOfServices() job.Change {
	c := shop()
	for _, j := range c.Jobs {
		j.Versions[0].Spec.Type = job.Service
		if j.Name == "db" {
			j.Versions[0].Spec.Type = job.Batch
		}
	}
	return c
}

func TestAnswersNameTheirOrigins(t *testing.T) {
	t.Parallel()
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		change(shopOfServices())
		server := NewTaskDNS(nil, &DNS{Domain: "mezzo."}, "")
		server.SetTeams([]*Directory{team})
		for name, want := range map[string]taskdns.Scope{
			"db.shop": taskdns.AnyIndex, "abcdefgh-1.db.shop": taskdns.Nobody, "db": taskdns.Nobody,
			"0.db.shop": taskdns.SameIndex, "tasks.db.shop": taskdns.SameIndex, "shop-db-1": taskdns.SameIndex,
		} {
			if r, _ := rosterFor(server, "team", name+".team.mezzo.", taskdns.Follow, ""); len(r.Members) != 1 || r.Scope != want {
				t.Errorf("%s: got %+v, want one member and scope %d", name, r, want)
			}
		}
		for _, name := range []string{"web.shop", "script.shop", "near"} { // the asker itself, and jobs on other networks
			if r, found := rosterFor(server, "team", name+".team.mezzo.", taskdns.Follow, ""); found {
				t.Errorf("%s: got %+v, want no origin", name, r)
			}
		}
		if r, found := rosterFor(server, "team", "db.shop.team.mezzo.", taskdns.Relative, ""); found {
			t.Errorf("a resolver that doesn't follow gets %+v", r)
		}
	})
}

func TestStatesInARoster(t *testing.T) {
	t.Parallel()
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		c := shopOfServices()
		change(c)
		for name, test := range map[string]struct {
			instance job.Instance
			want     taskdns.State
		}{
			"starting":              {job.Instance{Phase: job.Running, Unmet: job.Reachable | job.Ready}, taskdns.Unready},
			"no longer ready":       {job.Instance{Phase: job.Running, Unmet: job.Ready, WasReady: true}, taskdns.Unready},
			"on standby":            {job.Instance{Phase: job.Running, Standby: true}, taskdns.Unready},
			"on a dead machine":     {job.Instance{Phase: job.Running, Unmet: job.Reachable, WasReady: true}, taskdns.Leaving},
			"unknown to the master": {job.Instance{Phase: job.Unreachable}, taskdns.Leaving},
			"stopping":              {job.Instance{Phase: job.Killing}, taskdns.Leaving},
		} {
			i := test.instance
			i.ID, i.Job, i.IP = "shop_db.abcdefgh-2", "shop/db", "10.64.1.9"
			change(job.Change{Instances: []*job.Instance{&i}})
			if r, _ := taskdns.RosterIn(team.roster("shop/db").record); len(r.Members) != 2 || r.Members[1].State != test.want {
				t.Errorf("%s: got %+v, want state %d for the second member", name, r.Members, test.want)
			}
		}
	})
}

func TestWatchOfARoster(t *testing.T) {
	t.Parallel()
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		c := shopOfServices()
		change(c)
		server := NewTaskDNS(nil, &DNS{Domain: "mezzo."}, "")
		server.SetTeams([]*Directory{team, {Store: team.Store, Team: "other"}})
		r, _ := rosterFor(server, "team", ".", taskdns.Watch, " team shop/db")
		if len(r.Members) != 1 || r.Members[0].Address.String() != "10.64.1.1" || r.Members[0].State != taskdns.Ready {
			t.Errorf("got %+v, want the ready instance", r)
		}
		if r, found := rosterFor(server, "other", ".", taskdns.Watch, " team shop/db"); found {
			t.Errorf("another team sees %+v, which exposes nothing", r)
		}

		changed := make(chan taggedRoster)
		go func() { changed <- team.awaitRoster("shop/db", taskdns.Tag(r.Record()), time.Hour) }()
		draining := *c.Instances[1]
		draining.Phase = job.Draining
		change(job.Change{Instances: []*job.Instance{&draining}})
		if r, _ := taskdns.RosterIn((<-changed).record); len(r.Members) != 1 || r.Members[0].State != taskdns.Leaving {
			t.Errorf("got %+v, want the leaving instance", r)
		}
	})
}
