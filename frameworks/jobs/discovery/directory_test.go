package discovery

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// An executor can report any number of different texts as its address. DNS would look up each one as a host name, and remember it.
func TestReportedAddressIsNeverAHostName(t *testing.T) {
	t.Parallel()
	j := &job.Job{Versions: []*job.Version{{Spec: job.Spec{Task: job.Task{Networks: []string{"web"}}}}}}
	for reported, want := range map[string]string{"10.0.0.1": "10.0.0.1", "fd00::1": "fd00::1", "": "agent", "1234567": "agent", "1.2.3.4.5": "agent"} {
		s := newService(j, []*job.Instance{{Phase: job.Running, Address: "agent", IP: reported}})
		if len(s.Endpoints) != 1 || s.Endpoints[0].Address != want {
			t.Errorf("with the address %q, the endpoints are %+v, want one at %s", reported, s.Endpoints, want)
		}
	}
}
