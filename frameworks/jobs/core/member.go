package core

import (
	"fmt"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// checkMemberNames rejects job names that would shadow the DNS name of another job's member. For example, if the members of the job
// etcd find each other by DNS, they would mistake a job named etcd/0 for their peer 0. The specs must include all of the team's jobs.
func checkMemberNames(specs map[string]*job.Spec) error {
	told := map[string]string{}
	for name, s := range specs {
		if s.NamesMembers() {
			told[job.DNSName(name)] = name
		}
	}
	if len(told) == 0 {
		return nil
	}
	for name := range specs {
		label, rest, _ := strings.Cut(job.DNSName(name), ".")
		if _, numbered := job.ParseIndex(label); numbered && told[rest] != "" {
			return fmt.Errorf("%w: the job %q would hide the name of index %s of %q, which has member_env or peers; give one of them another name",
				job.ErrConflict, name, label, told[rest])
		}
	}
	return nil
}
