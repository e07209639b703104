//go:build linux

package nemesis

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

var (
	seconds = flag.Int("seconds", 120, "how long to cause faults")
	seed    = flag.Uint64("seed", 1, "decides the faults; with a multiple of 3, the cluster starts on the release and is upgraded")
	reports = flag.String("reports", "", "a `folder` for the timeline and the daemons' logs; without it, only a failure keeps them")
)

// longGame is the least length of a game that also releases a project, pushes images, copies a volume, applies the cluster's file,
// upgrades the cluster, rotates its keys, and ends by replacing a master. That takes minutes, and needs restic.
const longGame = 30 * time.Second

func TestMain(m *testing.M) {
	leak.OwnNetwork()
	cluster.Main(m)
}

func TestNemesis(t *testing.T) {
	d := &deck{Rand: rand.New(rand.NewPCG(*seed, 0)), length: time.Duration(*seconds) * time.Second}
	bin := cluster.Suite.Bin
	if d.upgrade = *seed%3 == 0; d.upgrade {
		bin = recorded.Programs(t, recorded.Release)
	}
	if d.length >= longGame {
		d.operations = []fault{buildNextRelease(t).upgrade(), rotation()}
	}
	g := newReportedGame(t, fmt.Sprint("seed-", *seed), bin)
	g.outdated = d.upgrade
	if d.replacement = d.length >= longGame; d.replacement {
		g.addCopies()
		g.addReleases()
		g.addSettings()
	}
	g.play(d.deal)
	for r, breaches := range g.broken {
		t.Errorf("seed %d broke the rule that %s: %s", *seed, r, breaches[0])
	}
	if t.Failed() {
		t.Logf("repeat it with: make nemesis SEED=%d SECONDS=%d", *seed, *seconds)
	}
}

// newReportedGame returns a game that leaves its timeline and logs in a new folder if the test fails, or if -reports is set.
func newReportedGame(t *testing.T, name, bin string) *game {
	t.Helper()
	parent := *reports
	if parent == "" {
		cache, err := os.UserCacheDir()
		must(t, err)
		parent = filepath.Join(cache, "mezzo-test", "nemesis")
	}
	parent, err := filepath.Abs(parent)
	must(t, err)
	must(t, os.MkdirAll(parent, 0o755))
	dir, err := os.MkdirTemp(parent, name+"-")
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() || *reports != "" {
			t.Logf("%s: timeline.svg and the daemons' logs are in %s", name, dir)
		} else {
			must(t, os.RemoveAll(dir))
		}
	})
	g := newGame(t, bin, dir)
	t.Cleanup(func() { cluster.Write(t, dir, "timeline.svg", g.picture(name)) })
	return g
}

// deck deals every fault once before it repeats one. Only the number of rounds, and the length of the last, depend on the timing.
type deck struct {
	*rand.Rand

	// length is how long it deals.
	length time.Duration
	// upgrade makes the first round an upgrade. The release has known bugs, so other faults wait until then.
	upgrade bool
	// operations come halfway, so that other rounds hit the cluster before and after them. They bring their own faults.
	operations []fault
	// replacement adds a last round, which replaces a master.
	replacement bool

	// The operations' time doesn't count. During them, end is unset, and played is how much of the length has passed.
	end    time.Time
	played time.Duration
	left   []fault
}

// deal returns the next round, or nil when the time is up.
func (d *deck) deal() round {
	if d.end.IsZero() {
		d.end = time.Now().Add(d.length - d.played)
	}
	left := time.Until(d.end).Round(time.Second)
	if left <= d.length/2 && len(d.operations) > 0 {
		b := blow{fault: d.operations[0], target: anyMachine, dice: len(d.operations)}
		d.operations, d.played, d.end = d.operations[1:], d.length-left, time.Time{}
		return round{b}
	}
	if left <= 0 && d.replacement {
		d.replacement = false
		return round{{fault: replacement, target: leadingScheduler, dice: d.Int()}}
	}
	if left <= 0 {
		return nil
	}
	if d.upgrade {
		d.upgrade = false
		return round{{fault: upgrade, target: anyMachine}}
	}
	r := round{d.draw(func(fault) bool { return true })}
	if d.IntN(3) == 0 && r[0].fault.order != alone {
		r[0].hold = time.Duration(d.IntN(5000)) * time.Millisecond
		r = append(r, d.draw(func(f fault) bool { return f.order == anyOrder }))
	}
	last := &r[len(r)-1]
	last.hold = min(last.hold, left)
	return r
}

func (d *deck) draw(suits func(fault) bool) blow {
	if !slices.ContainsFunc(d.left, suits) {
		fresh := faults()
		d.Shuffle(len(fresh), func(i, j int) { fresh[i], fresh[j] = fresh[j], fresh[i] })
		d.left = append(d.left, fresh...)
	}
	i := slices.IndexFunc(d.left, suits)
	targets := []target{anyMachine, leadingMaster, leadingScheduler, volumeMachine}
	b := blow{fault: d.left[i], target: targets[d.IntN(len(targets))], dice: d.Int(), hold: d.hold()}
	if b.fault.name == wrongVolume.name {
		b.target = volumeMachine
	}
	if b.fault.instant {
		b.hold %= 5 * time.Second
	}
	d.left = slices.Delete(d.left, i, i+1)
	return b
}

// hold returns the length of a fault. Some end during an election, some outlast the 20 seconds in which clients must be served again,
// and a few last until the master has given up on an agent.
func (d *deck) hold() time.Duration {
	least := []time.Duration{0, 0, 0, 0, 25, 25, 25, 25, 25, 85}[d.IntN(10)] * time.Second
	return least + time.Duration(d.IntN(10_000))*time.Millisecond
}
