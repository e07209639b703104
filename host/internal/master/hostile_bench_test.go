package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// BenchmarkHostile measures calls that try to keep the master busy. The result to watch is slowest-ms, the time
// of the longest step, because everybody else waits for it.
func BenchmarkHostile(b *testing.B) {
	var offers, roles []string
	for i := range 40_000 {
		offers = append(offers, fmt.Sprintf("no-such-offer-%d", i))
		roles = append(roles, fmt.Sprintf("role-%d", i))
	}
	var tasks []*mesos.TaskInfo
	var denied []Denial
	for i := range 110_000 {
		tasks = append(tasks, command(fmt.Sprintf("t%d", i), "a", "cpus:0.001"))
		denied = append(denied, Denial{Task: i, Reason: "not as root"})
	}
	many := framework("x", multiRole)
	many.Roles = roles[:MaxRoles]
	regexes := framework("x")
	for name, event := range map[string]func(d *discard) Event{
		"unknown offers, many tasks": func(d *discard) Event { return d.event(accepting(offers[:1000], tasks[:1000]...)) },
		"unknown offers, one task":   func(d *discard) Event { return d.event(accepting(offers, tasks[0])) },
		"denied tasks": func(d *discard) Event {
			c := d.event(accepting([]string{d.offered(d.agents[0], small)}, tasks...))
			c.Denied = denied
			return c
		},
		"operations without an id": func(d *discard) Event {
			ops := make([]*mesos.Offer_Operation, 1<<20)
			for i := range ops {
				ops[i] = &mesos.Offer_Operation{}
			}
			return d.event(acceptingOps([]string{d.offered(d.agents[0], small)}, ops...))
		},
		"group with labels": func(d *discard) Event {
			return d.event(acceptingOps([]string{d.offered(d.agents[0], small)}, groupWithLabels(d.agents[0])))
		},
		"largest group": func(d *discard) Event {
			return d.event(acceptingOps([]string{d.offered(d.agents[0], mustParse("cpus:1;mem:64;disk:1"))}, largestGroup(d.agents[0])))
		},
		"suppressed roles": func(*discard) Event { return Subscribe{Info: proto.CloneOf(many), Suppressed: roles[:MaxRoles]} },
		"too many roles": func(*discard) Event {
			info := proto.CloneOf(many)
			info.Roles = roles
			return Subscribe{Info: info, Suppressed: roles}
		},
		"many regular expressions": func(*discard) Event {
			return Subscribe{Info: proto.CloneOf(regexes), Constraints: CompileConstraints(matching(2000, `[a-z]+-\d+`))}
		},
		"one expensive expression": func(*discard) Event {
			return Subscribe{Info: proto.CloneOf(regexes), Constraints: CompileConstraints(matching(1, `((a{10}){10}){10}`))}
		},
		"long expressions": func(*discard) Event {
			return Subscribe{Info: proto.CloneOf(regexes), Constraints: CompileConstraints(matching(100, strings.Repeat("(a|b)", 800)))}
		},
	} {
		b.Run(name, func(b *testing.B) {
			var slowest time.Duration
			steps := 0
			for b.Loop() {
				b.StopTimer()
				d := newDiscard(b, 1)
				d.m.secret = []byte("secret") // so that launches are signed
				ev := event(d)
				b.StartTimer()
				for work := true; work; work = d.m.Unfinished() {
					began := time.Now()
					d.do(ev)
					slowest = max(slowest, time.Since(began))
					steps++
					ev = TimerFired{ID: TimerID{Kind: TimerWork}}
				}
			}
			b.ReportMetric(float64(slowest.Microseconds())/1000, "slowest-ms")
			b.ReportMetric(float64(steps)/float64(b.N), "steps/op")
		})
	}
}

// largestGroup returns a valid group that is close to the limits for bytes and parts, both with its tasks and with the copies of its executor.
func largestGroup(agent string) *mesos.Offer_Operation {
	labels := &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("k")}}, 220)}
	var tasks []*mesos.TaskInfo
	for i := range maxGroup {
		task := command(fmt.Sprint(i), agent, smallText)
		task.Labels, task.Data, tasks = labels, make([]byte, 100_000), append(tasks, task)
	}
	op := grouping("e", tasks...)
	op.LaunchGroup.Executor.Labels, op.LaunchGroup.Executor.Data = labels, make([]byte, 50_000)
	return op
}

// event returns a call from the benchmark's framework.
func (d *discard) event(c *scheduler.Call) Call {
	return Call{Framework: d.id, Stream: d.stream, Call: c}
}

// matching returns constraints with n copies of a regular expression.
func matching(n int, regex string) *scheduler.OfferConstraints {
	group := &scheduler.OfferConstraints_RoleConstraints_Group{}
	for range n {
		group.AttributeConstraints = append(group.AttributeConstraints, &scheduler.AttributeConstraint{
			Selector: &scheduler.AttributeConstraint_Selector{
				Selector: &scheduler.AttributeConstraint_Selector_AttributeName{AttributeName: "rack"},
			},
			Predicate: &scheduler.AttributeConstraint_Predicate{
				Predicate: &scheduler.AttributeConstraint_Predicate_TextMatches_{
					TextMatches: &scheduler.AttributeConstraint_Predicate_TextMatches{Regex: &regex},
				},
			},
		})
	}
	return &scheduler.OfferConstraints{RoleConstraints: map[string]*scheduler.OfferConstraints_RoleConstraints{
		"*": {Groups: []*scheduler.OfferConstraints_RoleConstraints_Group{group}},
	}}
}
