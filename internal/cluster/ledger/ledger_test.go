package ledger

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

type name string

func (n name) Compare(other name) int { return strings.Compare(string(n), string(other)) }
func (name) Overflow() name           { return "other" }

var noon = time.Date(2030, 6, 15, 12, 0, 0, 0, time.UTC)

func cpus(who name, n float64, from time.Time, length time.Duration) Use[name] {
	return Use[name]{who, from, from.Add(length), map[string]float64{"cpus": n, "gpus": 0}}
}

func describe(periods []Period[name]) string {
	var all []string
	for _, p := range periods {
		all = append(all, fmt.Sprint(p.Start.Format("01-02T15 "), p.End.Sub(p.Start), " ", p.Rows))
	}
	return strings.Join(all, "; ")
}

func TestOldUsageGetsCoarser(t *testing.T) {
	t.Parallel()
	l := Ledger[name]{}.Add(noon, cpus("a", 2, noon.Add(-90*time.Minute), 90*time.Minute), cpus("b", 1, noon, -time.Hour))
	for _, tt := range []struct {
		days int
		want string
	}{
		{110, "06-01T00 720h0m0s [{a map[cpus:3]}]"},
		{100, "06-15T00 24h0m0s [{a map[cpus:3]}]"},
		{3, "06-15T00 24h0m0s [{a map[cpus:3]}]"},
		{2, "06-15T10 1h0m0s [{a map[cpus:1]}]; 06-15T11 1h0m0s [{a map[cpus:2]}]"},
	} {
		if got := describe(l.Add(noon.AddDate(0, 0, tt.days))); got != tt.want {
			t.Errorf("after %d days: got %s, want %s", tt.days, got, tt.want)
		}
	}
}

func TestSum(t *testing.T) {
	t.Parallel()
	now := noon.Add(30 * time.Minute)
	l := Ledger[name]{}.Add(now, cpus("a", 1, now.Add(-5*day), 5*day))
	for _, tt := range []struct {
		query Query
		want  string
	}{
		{Query{}, "06-10T00 132h30m0s [{a map[cpus:120]}]"},
		{Query{Since: now.Add(-time.Hour), Step: time.Minute}, "06-15T11 1h0m0s [{a map[cpus:1]}]; 06-15T12 30m0s [{a map[cpus:0.5]}]"},
		{Query{Since: noon.Add(-day), Step: day}, "06-14T12 12h0m0s [{a map[cpus:12]}]; 06-15T00 12h30m0s [{a map[cpus:12.5]}]"},
		{Query{Since: noon.Add(-4 * day), Until: now.Add(-4 * day)}, "06-11T00 24h0m0s [{a map[cpus:24]}]"},
		{Query{Since: now.Add(time.Minute)}, ""},
	} {
		tt.query.Now = now
		if got := describe(l.Sum(tt.query).Periods); got != tt.want {
			t.Errorf("%+v: got %s, want %s", tt.query, got, tt.want)
		}
	}
}

func TestFullPeriodsOverflow(t *testing.T) {
	t.Parallel()
	var uses []Use[name]
	for n := range maxRows + 5 {
		uses = append(uses, cpus(name(fmt.Sprint(n)), 1, noon, time.Hour))
	}
	rows := Ledger[name]{}.Add(noon, uses...)[0].Rows
	if last := rows[len(rows)-1]; len(rows) != maxRows+1 || last.Key != "other" || last.Hours["cpus"] != 5 {
		t.Errorf("got %d rows, the last is %v", len(rows), last)
	}
}

// In this test, the clock sometimes goes backward.
func TestNothingIsLostOrModified(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
	var l Ledger[name]
	now, want := noon, 0.0
	for range 200 {
		now = now.Add(upTo(5*day) - day)
		u := cpus(name(fmt.Sprint(random.IntN(3))), 2, now.Add(-upTo(150*day)), upTo(2*day))
		want += 2 * u.To.Sub(u.From).Hours()
		before := describe(l)
		stored, err := json.Marshal(l.Add(now, u))
		if err != nil || describe(l) != before {
			t.Fatalf("the original has changed, or: %v", err)
		}
		l = nil
		if err := json.Unmarshal(stored, &l); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []time.Duration{0, time.Hour, 5 * time.Hour, day, 7 * day, 45 * day} {
		var got float64
		var end time.Time
		for _, p := range l.Sum(Query{Now: now.AddDate(1, 0, 0), Step: step}).Periods {
			if p.Start.Before(end) || !p.End.After(p.Start) {
				t.Errorf("step %s: the period from %s to %s follows one until %s", step, p.Start, p.End, end)
			}
			end = p.End
			for _, r := range p.Rows {
				got += r.Hours["cpus"]
			}
		}
		if math.Abs(got-want) > 1e-6 {
			t.Errorf("step %s: got %v hours, want %v", step, got, want)
		}
	}
}
