//go:build linux

package web

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// priced is an allocator configuration in which a CPU-second costs 1 USD.
const priced = `config {
  record_usage = true
  prices       = { cpus = 3600 }
  currency     = "USD"
}`

// recordedUsage checks that the master's usage page shows the jobs' costs at the allocator's prices.
func (s *listedScene) recordedUsage(p *page) {
	const costs = `parseFloat(document.querySelector('tbody .number')?.innerText) > 0.1`
	p.visit("/usage?by=framework", "jobs-shop", "Cost CPU-hours Memory GB-hours", "USD")
	p.until(costs)
	p.inspect("one-usage")
	p.click("Job")
	p.shows("shop: store/web", "shop: store/worker", "USD")
	p.until(costs)
	p.click("Person")
	p.shows("alice", "100%")
}

// backupWithUsage returns a scheduler's backup with 200 days of usage. Job n used n GPUs for a whole day, once every n days.
func backupWithUsage(t *testing.T) string {
	today := time.Now().UTC().Truncate(24 * time.Hour)
	var uses []ledger.Use[job.Consumer]
	for n := 1; n <= 10; n++ {
		who := job.Consumer{Job: fmt.Sprint("train-", n), Person: []string{"alice", "bob"}[n%2]}
		for ago := n; ago <= 200; ago += n {
			amounts := map[string]float64{"gpus": float64(n), "mem": 1024}
			uses = append(uses, ledger.Use[job.Consumer]{Key: who, From: today.AddDate(0, 0, -ago), To: today.AddDate(0, 0, 1-ago), Amounts: amounts})
		}
	}
	team := job.Change{Metered: today, Ledger: ledger.Ledger[job.Consumer]{}.Add(today, uses...)}
	data, err := json.Marshal(fields{"mezzo_jobs": 5, "teams": fields{"default": team}})
	must(t, err)
	return cluster.Write(t, t.TempDir(), "backup", string(data))
}

func TestUsagePage(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, NoIsolator: true})
	s := c.NewJobs(`team "default" { user = "root" }`)
	if r := cluster.Command(t, "mezzo", "job", "scheduler", "restore", s.Config, backupWithUsage(t)); r.Status != 0 {
		t.Fatal(r)
	}
	s.Start()
	s.AwaitLog("msg=subscribed")
	p := startBrowser(t).open(t, "http://"+s.Address)
	p.visit("/usage?by=job&of=gpus", "default: train-1 696.00 696.00", "default: train-10 48.00 480.00", "2 more")
	p.until("document.querySelectorAll('.stacks div').length === 30 && document.querySelectorAll('.stacks div:has(i)').length === 29")
	p.inspect("usage")
	p.click("12 months")
	p.shows("default: train-1 4,800 4,800", "default: train-10 480.00 4,800")
	p.click("Person")
	p.shows("alice 5,472 23,952")
	p.click("Cluster")
	p.shows("doesn't record usage")
}
