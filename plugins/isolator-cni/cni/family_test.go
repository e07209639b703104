//go:build linux

package cni

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestFamilyPorts(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.Ports = &Ports{Only: "1-65535", Interval: time.Second}
	f.restart()
	ports := func(port string) resource.Resources {
		r, err := resource.Parse("ports:["+port+"-"+port+"]", "*")
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	for _, c := range []isolator.Container{{ID: "1"}, {ID: "2", Parent: "1"}, {ID: "3", Parent: "2"}, {ID: "9"}} {
		c.Instance = f.instance
		if _, err := f.i.Prepare(t.Context(), isolator.Spec{Container: c, Resources: ports(c.ID)}); err != nil {
			t.Fatal(err)
		}
	}
	err := f.i.Update(t.Context(), isolator.UpdateRequest{Container: isolator.Container{ID: "1", Instance: f.instance}, Resources: ports("4")})
	want := func(ports string) {
		t.Helper()
		if got := f.i.families.ports("1").String(); err != nil || got != ports {
			t.Errorf("got %s, %v; want %s", got, err, ports)
		}
	}
	want("[2-4]")
	f.restart()
	_, err = f.i.Recover(t.Context(), isolator.RecoverRequest{Instance: f.instance})
	want("[2-4]")
	// Every member looks up the family's ports at every check, so the lookup must be cheap.
	if first, again := f.i.families.ports("1"), f.i.families.ports("1"); &first[0] != &again[0] {
		t.Error("the family's ports are collected again")
	}
	err = f.i.Update(t.Context(), isolator.UpdateRequest{Container: isolator.Container{ID: "1", Instance: f.instance}, Resources: ports("3")})
	want("[2-3]") // two members have port 3
	f.cleanup(f.spec("2"))
	want("[3-3]")
}
