//go:build linux

package hostile

import (
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A tenant names its task and its framework after the short IDs that tables show for another's. It must not get the files that an
// administrator copies to those IDs.
func TestNamedAfterShortID(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
		r := c.Mezzo(append(append([]string{"exec"}, flags...), "db", "--", "true")...)
		if r.Status == 0 || !strings.Contains(r.Stderr, "matches 2") {
			t.Errorf("exec %v: %s", flags, r)
		}
		// Nothing else in the list tells the administrator which one is the copy.
		for _, f := range []*cluster.Framework{victim, thief} {
			if !regexp.MustCompile(f.ID.GetValue() + ".* principal=" + f.Login.Principal + "\n").MatchString(r.Stderr) {
				t.Errorf("exec %v doesn't say what belongs to %s: %s", flags, f.Login.Principal, r)
			}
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

// A tenant pads its IDs with spaces, so that tables show the names of another's task and framework in their place. An administrator who
// passes what the tenant's row shows must not end the other's task.
func TestPaddedIDs(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	victim := cluster.Subscribe(t, c, as(shop), cluster.With(func(i *mesos.FrameworkInfo) { i.Name = new("store") }))
	victim.Run(cluster.Shell("3f2a9c41", "exec sleep 1000", func(t *mesos.TaskInfo) { t.Name = new("db") }))
	victim.StepAside()
	thief := cluster.Subscribe(t, c, as(mallory), func(f *cluster.Framework) { f.ID = &mesos.FrameworkID{Value: new(" store")} })
	thief.Run(cluster.Shell("db           x", "exec sleep 1000", func(t *mesos.TaskInfo) { t.Name = new("miner") }))
	firstCell := regexp.MustCompile(`(?m)^ *(?:'([^']*)'|(\S+)).* mallory `)
	for _, commands := range [][2]string{{"ps", "kill"}, {"frameworks", "teardown"}} {
		table := c.Mezzo(commands[0]).Stdout
		shown := firstCell.FindStringSubmatch(table)
		if shown == nil {
			t.Fatalf("the tenant has no row:\n%s", table)
		}
		if r := c.Mezzo(commands[1], shown[1]+shown[2]); r.Status != 0 || strings.Contains(r.Stdout, "3f2a9c41") || strings.Contains(r.Stdout, victim.ID.GetValue()) {
			t.Fatalf("%s%s: %s", table, commands[1], r)
		}
	}
	thief.AwaitClosed()
	if ps := c.Mezzo("ps"); !strings.Contains(ps.Stdout, "3f2a9c41") {
		t.Errorf("the other tenant's task has ended: %s", ps)
	}
}

// A task's output tries to overwrite the clipboard of whoever reads it.
func TestEscapesInLogs(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	cluster.Subscribe(t, c, as(mallory)).Run(cluster.Shell("loud", `printf '\033]52;c;cm0=\a\n'; exec sleep 1000`))
	logs := c.Cmd(t, "logs", "-f", "loud", "--principal", mallory.Principal, "--secret-file", cluster.Write(t, t.TempDir(), "secret", mallory.Secret))
	cluster.InTerminal(t, logs).Expect(`\x1b]52;c;cm0=\a`)
	if r := c.Mezzo("logs", "loud"); r.Stdout != "\x1b]52;c;cm0=\a\n" {
		t.Errorf("a pipe doesn't get the exact bytes: %s", r)
	}
}

// The command of `mezzo run` can come from a stranger's image.
func TestEscapesInRun(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	run := []string{"run", "-q", "--user", "nobody", "--role", mallory.Principal, "--principal", mallory.Principal,
		"--secret-file", cluster.Write(t, t.TempDir(), "secret", mallory.Secret), "--"}
	const loud = `printf '\033]52;c;cm0=\a\033'`
	for _, command := range []string{loud, loud + " >&2"} {
		cluster.InTerminal(t, c.Cmd(t, append(run, command)...)).Expect(`\x1b]52;c;cm0=\a\x1b`)
	}
	if out, err := c.Cmd(t, append(run, loud)...).Output(); err != nil || string(out) != "\x1b]52;c;cm0=\a\x1b" {
		t.Errorf("a pipe doesn't get the exact bytes: %q, %v", out, err)
	}
}
