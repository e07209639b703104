package cli

import (
	"os"
	"strings"
	"testing"
	"time"
)

func sampleUsage() *usageReport {
	r := &usageReport{
		Since: time.Date(2026, 5, 2, 0, 0, 0, 0, time.UTC), Until: time.Date(2026, 6, 1, 9, 30, 0, 0, time.UTC),
		Prices: map[string]float64{"cpus": 0.03, "gpus": 2, "mem": 0.000004}, Currency: "USD",
	}
	add := func(role, framework string, hours map[string]float64) {
		r.Records = append(r.Records, usageRecord{usageNames: usageNames{Role: role, Framework: framework}, Start: r.Since, End: r.Until, Hours: hours})
	}
	add("shop", "=SUM(A1)", map[string]float64{"cpus": 2880, "mem": 5760 * 1024})
	add("research", "spark", map[string]float64{"cpus": 1200, "mem": 4800 * 1024})
	add("research", "train", map[string]float64{"cpus": 3200, "gpus": 800, "mem": 25600 * 1024})
	return r
}

func TestUsageTableIsAsInTheGuide(t *testing.T) {
	t.Parallel()
	r := sampleUsage()
	r.addUp(usageColumns("role"))
	table := r.rows(usageColumns("role"), false).table(false)
	guide, err := os.ReadFile("../docs/usage.md")
	if err != nil || !strings.Contains(strings.ReplaceAll(string(guide), "\r", ""), table) {
		t.Errorf("the guide doesn't have this table (%v):\n%s", err, table)
	}
}

func TestUsageCSVHasNoFormulas(t *testing.T) {
	t.Parallel()
	r := sampleUsage()
	r.addUp(usageColumns("framework"))
	var out strings.Builder
	const want = "2026-05-02T00:00:00Z,2026-06-01T09:30:00Z,shop,,'=SUM(A1),2880.000000,0.000000,5898240.000000,0.000000,109.992960,USD\n"
	if err := r.writeCSV(&out, usageColumns("framework")); err != nil || !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %v and\n%s", err, out.String())
	}
}
