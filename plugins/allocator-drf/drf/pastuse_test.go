package drf

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// storeUsage lets time pass, and then writes the usage as a leader would.
func (w *world) storeUsage(after time.Duration) {
	w.Helper()
	w.now = w.now.Add(after)
	changes, err := w.a.UsageChanges(w.now)
	var u document.Update
	for _, c := range changes {
		if c.Delete {
			u.Removed = append(u.Removed, c.Key)
		} else {
			u.Put = append(u.Put, document.Document{Key: c.Key, Version: uint64(w.now.Unix()), Data: c.Data})
		}
	}
	if err := errors.Join(err, w.a.UpdateDocuments(w.Context(), u)); err != nil {
		w.Fatal(err)
	}
}

// afterLongUse returns a cluster of 20 free agents. Some time ago, the role heavy/old had all of them for a month.
func afterLongUse(t *testing.T, halfLife, ago time.Duration) *world {
	w := newWorld(t, func(c *Config) { c.RecordUsage, c.UsageHalfLife = true, halfLife })
	w.framework("old", "heavy/old")
	for n := range 20 {
		w.agent(fmt.Sprint(n), "cpus:1;mem:64")
	}
	all := w.allocate()
	for _, p := range all {
		w.update(allocator.InUse{Framework: "old", Agent: p.Agent, Resources: p.Resources.Allocate(p.Role)})
	}
	w.storeUsage(30 * 24 * time.Hour)
	w.update(allocator.FrameworkRemoved{ID: "old"})
	for _, p := range all {
		w.recover(p, p.Resources, nil)
		w.update(allocator.InUse{Framework: "old", Agent: p.Agent})
	}
	w.storeUsage(ago)
	w.allocate()
	return w
}

func TestPastUseCountsTowardShares(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for _, c := range []struct {
		halfLife, ago time.Duration
		want          int
	}{{0, time.Minute, 10}, {day, time.Minute, 0}, {day, day, 5}, {day, 20 * day, 10}} {
		w := afterLongUse(t, c.halfLife, c.ago)
		w.framework("again", "heavy/new") // switching to a new subrole doesn't erase past use
		w.framework("light", "light")
		got := 0
		for _, p := range w.tick() {
			if p.Framework == "again" {
				got++
			}
		}
		if got < c.want || got > c.want+1 {
			t.Errorf("with a half-life of %s, %s after its use, the role gets %d of 20 agents, want %d", c.halfLife, c.ago, got, c.want)
		}
	}
}

func TestPastUseLowersTheFairShare(t *testing.T) {
	t.Parallel()
	w := afterLongUse(t, 24*time.Hour, time.Minute)
	for _, role := range []string{"heavy", "light"} {
		w.framework(role, role)
		piece := allocator.Piece{Amounts: parse(t, "cpus:1").Scalars(), Count: 20}
		w.update(allocator.Waiting{Framework: role, Requests: []allocator.Request{{Role: role, Pieces: []allocator.Piece{piece}, Since: w.now}}})
	}
	shares, err := w.a.Shares(allocator.SharesRequest{Now: w.now.Add(time.Second)})
	if err != nil || len(shares) != 2 || math.Round(shares[0].Fair["cpus"]) != 4 || math.Round(shares[1].Fair["cpus"]) != 16 {
		t.Errorf("got %+v and %v, want fair shares of 4 and 16 CPUs", shares, err)
	}
}

func TestUsageTurnedOff(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	if _, err := w.a.Usage(allocator.UsageRequest{Now: w.now}); !errors.Is(err, allocator.ErrNoUsage) {
		t.Errorf("got %v, want ErrNoUsage", err)
	}
	month := document.Document{Key: document.Key{Owner: "drf", Name: document.MonthlyUsage}, Version: 1}
	if err := w.a.UpdateDocuments(t.Context(), document.Update{Put: []document.Document{month}}); err != nil {
		t.Fatal(err)
	}
	if w.storeUsage(time.Second); w.a.documents.get(month.Name).Version != 0 {
		t.Error("policies still see the usage that was recorded last")
	}
}

func TestBadUsageSettings(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Config){
		"a short half-life":       func(c *Config) { c.UsageHalfLife = time.Minute },
		"a half-life without use": func(c *Config) { c.UsageHalfLife, c.RecordUsage = time.Hour, false },
		"a negative price":        func(c *Config) { c.Prices = map[string]float64{"cpus": -1} },
		"a misspelled resource":   func(c *Config) { c.Prices = map[string]float64{"gpu": 1} },
		"no interval":             func(c *Config) { c.UsagePolicyInterval = 0 },
	} {
		c := DefaultConfig()
		c.RecordUsage = true
		change(&c)
		if _, err := NewAllocator(c); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}
