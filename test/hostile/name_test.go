//go:build linux

package hostile

import (
	"errors"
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

// A tenant copies the names of another's task and framework, and waits for the real ones to end.
func TestNamedAfterEnded(t *testing.T) {
	c := start(t, cluster.Site{})
	named := func(name string) cluster.Option { return cluster.With(func(i *mesos.FrameworkInfo) { i.Name = &name }) }
	victim := cluster.Subscribe(t, c, as(shop), named("shop"))
	victim.Run(cluster.Shell("db", "exec sleep 1000"))
	if r := c.Mezzo("teardown", "shop"); r.Status != 0 {
		t.Fatal(r)
	}
	thief := cluster.Subscribe(t, c, as(mallory), named("shop"))
	thief.Run(cluster.Shell("db", "exec sleep 1000"))
	cluster.Eventually(t, "the real task ends", func() error {
		if ps := c.Mezzo("ps", "--all"); !strings.Contains(ps.Stdout, "KILLED") {
			return errors.New(ps.Stdout)
		}
		return nil
	})
	for _, flags := range [][]string{nil, {"--framework", "shop"}} {
		if r := c.Mezzo(append(append([]string{"exec"}, flags...), "db", "--", "true")...); r.Status == 0 || !strings.Contains(r.Stderr, "matches 2") {
			t.Errorf("exec %v: %s", flags, r)
		}
	}

	// The tenant also can't block a teardown by naming a second framework after the first one's ID.
	id := thief.ID.GetValue()
	cluster.Subscribe(t, c, as(mallory), named(id))
	if r := c.Mezzo("teardown", id); r.Status == 0 || !strings.Contains(r.Stderr, "add --by-id") {
		t.Errorf("teardown: %s", r)
	}
	if r := c.Mezzo("teardown", "--by-id", id); r.Status != 0 {
		t.Errorf("teardown --by-id: %s", r)
	}
}

// A task's output tries to overwrite the clipboard of whoever reads it.
func TestEscapesInLogs(t *testing.T) {
	c := start(t, cluster.Site{})
	cluster.Subscribe(t, c, as(mallory)).Run(cluster.Shell("loud", `printf '\033]52;c;cm0=\a\n'; exec sleep 1000`))
	logs := c.Cmd(t, "logs", "-f", "loud", "--principal", mallory.Principal, "--secret-file", cluster.Write(t, t.TempDir(), "secret", mallory.Secret))
	cluster.InTerminal(t, logs).Expect(`\x1b]52;c;cm0=\a`)
	if r := c.Mezzo("logs", "loud"); r.Stdout != "\x1b]52;c;cm0=\a\n" {
		t.Errorf("a pipe doesn't get the exact bytes: %s", r)
	}
}
