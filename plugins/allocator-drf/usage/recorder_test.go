package usage

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const day = 24 * time.Hour

// busyCluster has two teams that have used two agents for a minute.
func busyCluster(t *testing.T) *cluster {
	c := newCluster(t, "a", "b")
	c.subscribe("spark", "ml", "research/ml")
	c.subscribe("web", "shop", "shop")
	c.run("a", "spark", 4)
	c.run("b", "spark", 2)
	c.run("b", "web", 1)
	c.pass(63, time.Second)
	return c
}

func TestUseEndsWithTasksAndAgents(t *testing.T) {
	t.Parallel()
	c := busyCluster(t)
	c.update(allocator.FrameworkRemoved{ID: "spark"})
	c.run("a", "spark", 1)
	c.pass(10, 7*time.Minute)
	c.update(allocator.AgentRemoved{ID: "b"})
	delete(c.cpus, "b")
	c.wait(time.Hour)
	c.check(0)
	if u := c.usage(time.Time{}, 0); len(u.Records) != 2 || u.Records[0].Framework != "spark" || u.Records[0].Principal != "ml" || len(u.Records[0].Hours) != 1 {
		t.Errorf("got %+v, want the CPUs of two frameworks", u.Records)
	}
}

func TestNewLeaderFillsTheGap(t *testing.T) {
	t.Parallel()
	c := busyCluster(t)
	for _, outage := range []time.Duration{time.Second, time.Hour, 40 * day} {
		c.wait(outage)
		c.elect()
		c.pass(5, time.Second)
		c.comeBack("b")
		c.pass(30, time.Second)
		c.comeBack("a")
		c.check(0)
		c.pass(20, time.Second)
		c.check(0)
	}
}

func TestLeadersDieWhileAgentsReturn(t *testing.T) {
	t.Parallel()
	c := busyCluster(t)
	c.subscribe("brief", "ci", "ci")
	for range 2 * maxGaps {
		c.run("b", "brief", 1) // each failover leaves a gap in this task's recorded usage; those gaps must not evict agent a's gap
		c.pass(2, time.Second)
		c.leader = nil
		c.wait(10 * time.Second)
		c.run("b", "brief", 0)
		c.wait(10 * time.Second)
		c.elect()
		c.pass(3, time.Second)
		c.comeBack("b")
		c.pass(4, time.Second)
	}
	c.comeBack("a")
	c.pass(5, time.Second)
	delete(c.used, "ci")
	c.check(0)
}

// A small task ends during each failover, which leaves a gap in the recorded usage that is never filled. When the late
// agent finally returns, its large task must fill only its own gap, and not those of the small tasks.
func TestLateAgentFillsItsOwnGap(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "late", "prompt")
	c.subscribe("f", "p", "r")
	c.run("late", "f", 12)
	for range 6 {
		c.run("prompt", "f", 1)
		c.pass(21, time.Second) // ends with a checkpoint
		c.leader = nil
		c.wait(time.Second)
		c.run("prompt", "f", 0)
		c.wait(time.Second)
		c.elect()
		c.comeBack("prompt")
	}
	c.comeBack("late")
	c.pass(5, time.Second)
	c.check(0.01)
}

func TestTasksThatEndInALongOutageAreNotChargedForIt(t *testing.T) {
	t.Parallel()
	c := busyCluster(t)
	c.pass(60, time.Minute)
	c.leader = nil
	c.run("b", "web", 0)
	c.wait(3 * day)
	c.elect()
	c.comeBack("a", "b")
	c.pass(5, time.Second)
	c.check(maxGuess.Hours())
}

// Tasks last for five minutes on average. They also end during the outages, and just before them.
func TestTenFailoversWithChangingTasks(t *testing.T) {
	t.Parallel()
	worst := 0.0
	for seed := range uint64(10) {
		random, agents := rand.New(rand.NewPCG(seed, 0)), strings.Split("abcdefgh", "")
		c := newCluster(t, agents...)
		for team := range 3 {
			c.subscribe(fmt.Sprint("f", team), fmt.Sprint("p", team), fmt.Sprint("r", team))
		}
		churn := func(seconds int) {
			for range seconds {
				for _, agent := range agents {
					framework, reachable := fmt.Sprint("f", random.IntN(3)), c.leader != nil && c.back[agent]
					if c.cpus[agent][framework] > 0 && random.IntN(100) == 0 {
						c.run(agent, framework, 0)
					} else if c.cpus[agent][framework] == 0 && reachable {
						c.run(agent, framework, 1+random.IntN(8))
					}
				}
				c.pass(1, time.Second)
			}
		}
		for range 10 {
			churn(60 + random.IntN(60))
			c.leader = nil
			churn(5 + random.IntN(15))
			c.elect()
			for _, i := range random.Perm(len(agents)) {
				c.comeBack(agents[i])
				churn(random.IntN(3))
			}
		}
		churn(5)
		worst = max(worst, c.check(0.01))
	}
	t.Logf("the largest error of a role is %.2f%%", 100*worst)
}

func TestWritesCountOnce(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(c *cluster){
		"the answer is late": func(c *cluster) {
			u, _ := c.commit(c.changes())
			c.run("a", "web", 3)
			c.pass(30, time.Second)
			c.check(0)
			c.leader.UpdateDocuments(u)
		},
		"writes fail for hours": func(c *cluster) {
			for n := range 3000 {
				c.changes()
				c.run("a", "web", n%5)
				c.wait(5 * time.Second)
			}
		},
		"a write arrives after a Reset": func(c *cluster) {
			late, same := c.changes(), c.leader
			c.wait(time.Second)
			same.Reset()
			c.update(allocator.FrameworkAdded{Framework: c.frameworks["spark"]}, allocator.FrameworkAdded{Framework: c.frameworks["web"]})
			c.away = 2
			c.comeBack("a", "b")
			same.SnapshotComplete()
			c.changes()
			u, _ := c.commit(late)
			same.UpdateDocuments(u)
		},
		"the new leader's documents are outdated": func(c *cluster) {
			old := c.all()
			c.run("a", "web", 3)
			c.pass(100, time.Minute)
			c.elect()
			c.leader.UpdateDocuments(old)
			c.comeBack("a", "b")
			c.pass(5, time.Second)
			c.leader.UpdateDocuments(c.all())
		},
		"another leader has written meanwhile": func(c *cluster) {
			first := c.leader
			c.elect()
			c.comeBack("a", "b")
			c.pass(100, time.Second)
			c.leader = first
			first.UpdateDocuments(c.all())
			first.SnapshotComplete()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := busyCluster(t)
			c.wait(maxInterval)
			fault(c)
			c.pass(15, time.Second)
			c.check(0)
			c.elect()
			c.comeBack("a", "b")
			c.check(0)
		})
	}
}

func TestIdleClusterWritesNothing(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a")
	c.subscribe("spark", "ml", "research/ml")
	if c.pass(100, time.Hour); c.writes != 0 {
		t.Fatalf("a new cluster has written %d times", c.writes)
	}
	c.run("a", "spark", 6)
	c.pass(610, time.Second)
	c.run("a", "spark", 0)
	c.pass(60, time.Second)
	if got := c.month().Roles["research"]["cpus"]; c.writes > 70 || math.Abs(got-c.used["research/ml"]) > 1e-6 {
		t.Errorf("after %d writes, policies see %v CPU-hours, want %v", c.writes, got, c.used)
	}
	before := c.writes
	c.pass(100, time.Hour)
	c.elect()
	c.comeBack("a")
	if c.pass(100, time.Hour); c.writes != before {
		t.Errorf("an idle cluster has written %d times", c.writes-before)
	}
	c.pass(100, day) // each new month takes one write, which resets the totals that budgets are checked against
	if got := c.month(); got.Month != "2026-05" || len(got.Roles) > 0 || c.writes > before+4 {
		t.Errorf("after %d writes in four new months, policies see %+v", c.writes-before, got)
	}
	c.check(0)
}

func TestOldUsageIsCoarser(t *testing.T) {
	t.Parallel()
	c := busyCluster(t)
	c.pass(400*4, 6*time.Hour)
	c.check(0)
	u := c.usage(time.Time{}, time.Hour)
	first, recent := u.Records[0], u.Records[len(u.Records)-4]
	if len(c.documents) > 220 || first.End.Sub(first.Start) != 31*day || recent.End.Sub(recent.Start) != time.Hour {
		t.Errorf("%d documents have records from %+v to %+v", len(c.documents), first, recent)
	}
	hours := c.now.Sub(time.Date(2027, 2, 1, 0, 0, 0, 0, time.UTC)).Hours()
	if got := c.month().Roles["research"]["cpus"]; math.Abs(got-6*hours) > 1e-3 {
		t.Errorf("policies see %v CPU-hours in this month, want %v", got, 6*hours)
	}
}

// A tenant uses thousands of framework and role names under the roles eng/a and x, which forces the recorder to merge usage rows.
// The merged usage must still count toward the tenant's roles, and must not be mixed with the usage of the neighbor in eng/b.
func TestEndlessNames(t *testing.T) {
	t.Parallel()
	for name, roleOf := range map[string]func(n int) string{
		"frameworks": func(int) string { return "eng/a" },
		"subroles":   func(n int) string { return fmt.Sprint("eng/a/", n) },
		"a tree":     func(n int) string { return "eng/a/" + strings.Join(strings.Split(fmt.Sprintf("%012b", n), ""), "/") },
		"long roles": func(n int) string { return fmt.Sprintf("eng/a/%0100d/%0100d", n, n) },
		"two roles":  func(n int) string { return []string{"eng/a", fmt.Sprint("x/", n)}[min(n%1000, 1)] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, "a")
			c.subscribe("small", "neighbor", "eng/b")
			c.run("a", "small", 1)
			for n := range 3000 {
				name := fmt.Sprint(n, strings.Repeat("<", 200))
				c.subscribe(name, "tenant", roleOf(n))
				c.run("a", name, 50)
				if c.wait(time.Second); n%500 == 0 {
					c.pass(1, time.Second)
				}
				c.run("a", name, 0)
			}
			c.pass(1, time.Minute)
			checkFolded(c)
		})
	}
}

func checkFolded(c *cluster) {
	for key, d := range c.documents {
		if len(d.Data) > 3*maxBytes {
			c.Errorf("document %s has %d bytes", key, len(d.Data))
		}
	}
	for _, role := range []string{"eng", "eng/a", "eng/b", "x"} {
		want := 0.0
		for used, hours := range c.used {
			if strings.HasPrefix(used+"/", role+"/") {
				want += hours
			}
		}
		if got := c.month().Roles[role]["cpus"]; math.Abs(got-want) > 1e-5 {
			c.Errorf("policies see %v CPU-hours of %s, want %v", got, role, want)
		}
	}
	for _, r := range c.usage(time.Time{}, 0).Records {
		if (r.Role == "eng/b") != (r.Framework == "small") || (r.Role == "eng/b") != (r.Principal == "neighbor") {
			c.Errorf("got the record %+v", r)
		}
	}
}

func TestFoldKeepsAllHours(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		var rows []row
		n, variety := 1+random.IntN(200), 1+random.IntN(20)
		for range n {
			role := fmt.Sprint(random.IntN(variety), strings.Repeat(fmt.Sprint("/", random.IntN(3)), random.IntN(3)))
			rows = append(rows, row{Key: key{role, fmt.Sprint(random.IntN(variety)), fmt.Sprint(random.IntN(5))}, Hours: amounts{"cpus": 1}})
		}
		limit, sum := 1+random.IntN(50), 0.0
		folded := fold(fold(joined(rows), 2*limit), limit)
		for _, r := range folded {
			sum += r.Hours["cpus"]
		}
		if len(folded) > limit || sum != float64(n) {
			t.Fatalf("got %d rows with %v hours, want at most %d with %d", len(folded), sum, limit, n)
		}
	}
}

func TestPastUseHalves(t *testing.T) {
	t.Parallel()
	c := busyCluster(t)
	c.pass(20*24, time.Hour)
	c.run("b", "web", 0)
	c.pass(24, time.Hour)
	if got := c.leader.PastUse(c.now, day); math.Abs(got["research/ml"]["cpus"]-6) > 0.01 || math.Abs(got["shop"]["cpus"]-0.5) > 0.01 {
		t.Errorf("got %v, want 6 and 0.5", got)
	}
}

func TestInvalidDocumentsAreKept(t *testing.T) {
	t.Parallel()
	for name, data := range map[string]string{checkpointName: `{"format": 2}`, periodPrefix + "2026-01-01T00": `{}`, periodPrefix + "x": `[`} {
		c, key := busyCluster(t), document.Key{Owner: "drf", Name: name}
		c.leader.UpdateDocuments(document.Update{Put: []document.Document{{Key: key, Version: 1000, Data: []byte(data)}}})
		if changes, err := c.leader.Changes(c.now.Add(time.Hour)); changes != nil || err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("with %s, got %d changes and the error %v", data, len(changes), err)
		}
	}
}
