//go:build linux

package hostile

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An ACCEPT with two kinds of operations asks the authorizer twice. Calls that wait in between must not each keep the framework's labels.
func TestWaitingAccepts(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory))
	fill := strings.NewReplacer("$framework", f.ID.GetValue(), "$offer", f.Offer(nil).GetId().GetValue()).Replace
	labels := list(1190, `{"key":"k","value":"12345678901234567"}`)
	if got := post(f, "", fill(update(`"roles":["mallory"],"labels":{"labels":[`+labels+`]}`))); got != "200 " {
		t.Fatal("UPDATE_FRAMEWORK:", got)
	}
	reserve := `{"type":"RESERVE","reserve":{"resources":[` + list(1, tinyReservation) + `]}},`
	short := fill(operate(reserve + `{"type":"LAUNCH","launch":{"task_infos":[` + list(1, rootTask) + `]}}`))
	slow := fill(operate(reserve + slowGroup()))
	b.endures(func() {
		var all sync.WaitGroup
		for range 4 { // the offer stays valid until the first of these is done
			all.Go(func() { post(f, "", slow) })
		}
		time.Sleep(100 * time.Millisecond)
		for range 1500 {
			all.Go(func() { post(f, "", short) })
			time.Sleep(200 * time.Microsecond)
		}
		all.Wait()
	})
}

// slowGroup returns a short operation that takes long to authorize.
func slowGroup() string {
	return `{"type":"LAUNCH_GROUP","launch_group":{"executor":{"executor_id":{"value":"e"},"resources":[` +
		list(130, `{"name":"disk","type":"SCALAR","role":"x%d","disk":{"persistence":{"id":""}}}`) +
		`]},"task_group":{"tasks":[` + list(99, tinyTask) + `]}}}`
}

// An empty schedule removes all machines, so policies decide about each. Calls that wait for the authorizer must not each keep that list.
func TestWaitingOperatorCalls(t *testing.T) {
	c := start(t, cluster.Site{})
	admin := cluster.NewFramework(t, c, as(c.Site.Operator))
	if got := post(admin, "/maintenance/schedule", window(list(10_000, `{"hostname":"node-%d"}`))); got != "200 " {
		t.Fatal("set the schedule:", got)
	}
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory))
	slow := strings.NewReplacer("$framework", f.ID.GetValue(), "$offer", f.Offer(nil).GetId().GetValue()).Replace(operate(slowGroup()))
	b.endures(func() {
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() { post(f, "", slow) })
		}
		for range 600 {
			all.Go(func() { post(f, "/maintenance/schedule", "{}") })
			time.Sleep(200 * time.Microsecond)
		}
		all.Wait()
	})
}
