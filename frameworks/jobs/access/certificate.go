package access

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/certificate"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Certificates returns the certificate status of a job's routes. j must be a job that the caller may view.
func (t *Team) Certificates(j *job.Job) []job.CertificateStatus {
	if len(j.Routes()) == 0 {
		return nil
	}
	state, _ := t.team.Store.State(certificate.StoreName)
	return certificate.Read(state).Statuses(t.Name(), j, time.Now())
}
