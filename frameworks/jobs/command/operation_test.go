package command

import (
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestOnlyAnOperationsOwnCopyIsReported(t *testing.T) {
	t.Parallel()
	o := job.Operation{Kind: job.RestoreVolume, Volumes: []string{"db"}, Started: time.Unix(1000, 9e8)}
	retired := func(after time.Duration) job.VolumeStatus {
		return job.VolumeStatus{Name: job.RetiredName("db", o.Started.Add(after)), State: job.VolumeRetired}
	}
	old, previous, own := retired(-time.Hour), retired(-time.Second/2), retired(6*time.Second)
	retiring := job.VolumeStatus{Name: "db", State: job.VolumeRetiring}
	for _, c := range []struct{ all, want []job.VolumeStatus }{
		{[]job.VolumeStatus{old}, nil},
		{[]job.VolumeStatus{old, previous, own}, []job.VolumeStatus{own}},
		{[]job.VolumeStatus{retiring, previous}, []job.VolumeStatus{retiring}},
	} {
		if got := replacedBy(o, c.all); !slices.EqualFunc(got, c.want, func(a, b job.VolumeStatus) bool { return a.Name == b.Name }) {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}
