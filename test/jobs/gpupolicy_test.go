//go:build linux

package jobs

import (
	"net/http"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// GPU rules also apply to fractional GPUs, in both job policies and task policies.
func TestPoliciesSeePartsOfAGPU(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	const part = sleeps + ";gpus = 0.25"
	says(t, s.as("alice", "job", "plan", s.file("part", part)), 1, "may not use GPUs")

	cluster.Write(t, s.Site.Policies, "site.rego", `package mezzo.authz
deny contains "no GPUs for this image" if {
	input.action == "run_task"
	"gpus" in input.object.resources
	"miner" in input.object.images
}
deny contains sprintf("%v GPUs are too many", [input.object.task.amounts.gpus]) if {
	input.action == "run_job"
	input.object.task.amounts.gpus > 0.5
}
deny contains "no holders on this cluster" if {
	input.action == "run_task"
	input.object.name == "GPU-holder"
}`)
	says(t, s.apply(`team "shop" {
		members = ["alice"]
		gpus    = true
	}
	team "ml" { members = ["bob"] }`, "--yes"), 0, "Applied")
	s.await("alice", "POST /v1/jobs", `{"jobs": [{"name": "ok", "task": {"command": "x", "gpu_fraction": 0.25}}]}`, http.StatusOK)
	s.await("alice", "POST /v1/jobs", `{"jobs": [{"name": "big", "task": {"command": "x", "gpu_fraction": 0.75}}]}`, http.StatusForbidden)
	says(t, s.as("alice", "job", "run", s.file("large", sleeps+";gpus = 0.75")), 1, "0.75 GPUs are too many")
	says(t, s.as("alice", "job", "plan", s.file("miner", part+`;image = "miner"`)), 1, "no GPUs for this image")
	says(t, s.as("alice", "job", "plan", s.file("part", part)), 1, "no holders on this cluster")
}
