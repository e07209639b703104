package discovery

import (
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestInstancesHaveNames(t *testing.T) {
	t.Parallel()
	withDNS(t, func(change func(job.Change), ask func(string) []dns.RR) {
		plain := &job.Instance{ID: "ml_plain.abcdefgh-1", Job: "ml/plain", Phase: job.Starting, Address: "10.0.0.1", Unmet: job.Ready}
		bridged := job.Instance{ID: "bridged.abcdefgh-2", Job: "bridged", Phase: job.Starting, Address: "10.0.0.1", Ports: []job.BoundPort{{Number: 80}}}
		c := job.Change{Instances: []*job.Instance{plain, new(bridged)}}
		for _, name := range []string{"ml/plain", "plain.ml", "bridged"} {
			addJob(&c, name, 0)
		}
		c.Jobs[2].Versions[0].Spec.Task.Networks = []string{"net"}
		change(c)
		expect := func(got []dns.RR, want string) {
			t.Helper()
			if len(got) != 1 || dns.Field(got[0], 1) != want {
				t.Errorf("got %v, want %s", got, want)
			}
		}
		expect(ask("abcdefgh-1.plain.ml"), "10.0.0.1")
		if got := fmt.Sprint(ask("abcdefgh-1.missing"), ask("other.plain.ml"), ask(job.InstanceDNSName(&bridged))); got != "[] [] []" {
			t.Errorf("names without an address have %s", got)
		}
		bridged.IP = "10.1.0.2"
		change(job.Change{Instances: []*job.Instance{&bridged}})
		expect(ask(job.InstanceDNSName(&bridged)), "10.1.0.2")
	})
}

func TestQueryWaitsForAnInstancesAddress(t *testing.T) {
	t.Parallel()
	withDirectory(t, func(d *Directory, change func(job.Change)) {
		var c job.Change
		addJob(&c, "train", 0)
		c.Jobs[0].Versions[0].Spec.Task.Networks = []string{"net"}
		change(c)
		found := make(chan []Endpoint, 1)
		go func() {
			endpoints, _ := d.instance("abcdefgh-1.train", asker{}, time.Hour)
			found <- endpoints
		}()
		for d.waiting.Load() == 0 && len(found) == 0 {
			runtime.Gosched()
		}
		for _, ip := range []string{"", "10.1.0.2"} {
			change(job.Change{Instances: []*job.Instance{{ID: "train.abcdefgh-1", Job: "train", Phase: job.Starting, IP: ip}}})
			if _, err := d.instance("abcdefgh-1.train", asker{}, 0); errors.Is(err, job.ErrUnavailable) != (ip == "") {
				t.Errorf("with the address %q, got %v", ip, err)
			}
		}
		if got := <-found; len(got) != 1 || got[0].Address != "10.1.0.2" {
			t.Errorf("got %v", got)
		}
	})
}
