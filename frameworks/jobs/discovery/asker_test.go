package discovery

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// shop returns jobs with one instance each. Every instance's ID ends with abcdefgh-1, and its agent is 10.0.0.1 or 10.0.0.2.
func shop() (c job.Change) {
	for _, j := range []struct {
		name, network, agent, ip string
		port                     int
	}{
		{"shop/web", "cluster", "10.0.0.1", "10.64.0.1", 0},
		{"shop/db", "cluster", "10.0.0.2", "10.64.1.1", 5432},
		{"db", "cluster", "10.0.0.2", "10.64.1.2", 0},
		{"shop/worker/dispatch-x", "cluster", "10.0.0.1", "10.64.0.2", 0},
		{"shop/script", "", "10.0.0.1", "10.0.0.1", 0},
		{"near", "bridge", "10.0.0.1", "10.44.0.5", 0},
		{"far", "bridge", "10.0.0.2", "10.44.0.5", 0},
	} {
		addJob(&c, j.name, 0)
		task := &c.Jobs[len(c.Jobs)-1].Versions[0].Spec.Task
		i := &job.Instance{ID: taskOf(j.name), Job: j.name, Phase: job.Running, Address: j.agent, IP: j.ip}
		task.ClusterNetwork = j.network == "cluster"
		if task.Networks = strings.Fields(j.network); j.port != 0 {
			task.Ports, i.Ports = []job.Port{{Name: "sql", To: j.port}}, []job.BoundPort{{Name: "sql", Number: 31000, Protocol: "tcp"}}
		}
		c.Instances = append(c.Instances, i)
	}
	return c
}

func taskOf(name string) string { return strings.ReplaceAll(name, "/", "_") + ".abcdefgh-1" }

func TestAnswersDependOnTheAsker(t *testing.T) {
	t.Parallel()
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		change(shop())
		server := NewTaskDNS(nil, &DNS{Domain: "mezzo."}, "")
		server.SetTeams([]*Directory{team})
		for _, c := range []struct{ task, name, want string }{
			{taskOf("shop/web"), "db.shop", "10.64.1.1 lasting"},
			{taskOf("shop/web"), "db", "10.64.1.1 lasting"},
			{taskOf("shop/web"), "db.team.mezzo.", "10.64.1.2 lasting"},
			{taskOf("shop/web") + ".container", "db", "10.64.1.1 lasting"},
			{taskOf("shop/worker/dispatch-x"), "db", "10.64.1.1 lasting"},
			{"shop_web.notknown-2", "db", "10.64.1.1 lasting"},
			{taskOf("shop/web"), "_sql._tcp.db.shop", "5432 lasting"},
			{taskOf("shop/web"), "_sql._tcp.abcdefgh-1.db.shop", "5432 lasting"},
			{taskOf("shop/web"), "script", "10.0.0.1 lasting"},
			{taskOf("shop/script"), "db.shop", "10.0.0.2"},
			{taskOf("shop/script"), "db", "10.64.1.2"},
			{taskOf("shop/script"), "_sql._tcp.db.shop", "31000"},
			{taskOf("shop/script"), "db-shop.marathon.mesos", "10.0.0.2"},
			{taskOf("shop/script"), "db.shop.marathon.mesos", "10.0.0.2"},
			{taskOf("shop/script"), "missing.marathon.mesos", ""},
			{taskOf("near"), "near", "10.44.0.5"},
			{taskOf("near"), "far", "10.44.0.5 remote"},
			{taskOf("near"), "abcdefgh-1.far", "10.44.0.5 remote"},
			{"", "far", "10.44.0.5"}, // resolvers from release 0.1.0 send no task ID
			{"", "db.shop", "10.0.0.2"},
		} {
			if got := askAs(server, c.task, c.name); got != c.want {
				t.Errorf("%+v: got %q", c, got)
			}
		}
	})
}

// askAs sends a query as the given task's resolver would. It returns the addresses or ports in the reply,
// plus the words "remote" and "lasting" if the reply has those marks.
func askAs(server *TaskDNS, task, name string) string {
	query := new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(taskdns.SmallDatagram, false)
	if taskdns.Asker.Add(query, task); !dns.IsFqdn(name) {
		query.Question[0].Name += ".team.mezzo."
		taskdns.Relative.Add(query, "")
	}
	field := 1
	if name[0] == '_' {
		query.Question[0].Qtype, field = dns.TypeSRV, 3
	}
	taskdns.Sign(query, "team.mezzo")
	m := server.reply(query, true, false)
	var words []string
	for _, r := range m.Answer {
		if words = append(words, dns.Field(r, field)); r.Header().Ttl == taskdns.RemoteTTL {
			words = append(words, "remote")
		}
	}
	if _, lasting := taskdns.Lasting.In(m); lasting {
		words = append(words, "lasting")
	}
	return strings.Join(words, " ")
}

func TestEndpointsDependOnTheView(t *testing.T) {
	t.Parallel()
	withDirectory(t, func(team *Directory, change func(job.Change)) {
		change(shop())
		for view, want := range map[View]string{Outside: "10.0.0.2:31000", Inside: "10.64.1.1:5432"} {
			s, err := team.Watch(t.Context(), "shop/db", view, "")
			if err != nil || fmt.Sprint(s.Endpoints[0].Address, ":", s.Endpoints[0].Ports[0].Number) != want {
				t.Errorf("got %+v, %v, want %s", s, err, want)
			}
		}
	})
}
