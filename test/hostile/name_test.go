//go:build linux

package hostile

import (
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A tenant names its task and its framework after the short IDs that tables show for another's. It must not get the files that an
// administrator copies to those IDs.
func TestNamedAfterShortID(t *testing.T) {
	const short = "database.3f2"
	c := start(t, cluster.Site{})
	victim := cluster.Subscribe(t, c, as(shop))
	victim.Run(cluster.Shell(short+"a9c41", "exec sleep 1000"))
	victim.StepAside()
	id := victim.ID.GetValue()
	number := id[strings.LastIndexByte(id, '-')+1:]
	thief := cluster.Subscribe(t, c, as(mallory), cluster.With(func(i *mesos.FrameworkInfo) { i.Name = &number }))
	thief.Run(cluster.Shell("decoy", "exec sleep 1000", func(t *mesos.TaskInfo) { t.Name = new(short) }))
	if ps := c.Mezzo("ps"); !strings.Contains(ps.Stdout, "\n"+short+" ") {
		t.Fatalf("ps doesn't show the short ID: %s", ps)
	}
	dir := t.TempDir()
	cluster.Write(t, dir, "key", "the shop's key")
	upload := func(flags ...string) cluster.Result {
		return c.Mezzo(append([]string{"cp", filepath.Join(dir, "key"), short + ":"}, flags...)...)
	}
	for _, flags := range [][]string{nil, {"--framework", number}} {
		if r := upload(flags...); r.Status == 0 || !strings.Contains(r.Stderr, "matches 2") {
			t.Errorf("cp %v: %s", flags, r)
		}
	}
	if r := upload("--framework", id); r.Status != 0 {
		t.Errorf("cp with the framework's whole ID: %s", r)
	}
	for who, want := range map[cluster.Login]string{shop: "the shop's key", mallory: ""} {
		if r := c.MezzoAs(who, "logs", short, "--file", "key"); r.Stdout != want {
			t.Errorf("%s reads: %s", who.Principal, r)
		}
	}
}
