package master

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Agents must report everything that the master would keep of a task's statuses.
func TestBriefStatusesLoseNothing(t *testing.T) {
	t.Parallel()
	keep := func(all [][]byte) []byte {
		task := Task{ID: "t"}
		for _, s := range all {
			task.appendReported(s)
		}
		return task.statuses
	}
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		text := func() *string { return new(strings.Repeat("é", r.IntN(1<<r.IntN(13)))) }
		var all [][]byte
		for range r.IntN(maxReportedStatuses) {
			all = append(all, encode(&mesos.TaskStatus{
				TaskId: &mesos.TaskID{Value: new("t")}, AgentId: &mesos.AgentID{Value: text()}, State: mesos.TaskState(r.Int32N(3)).Enum(),
				ExecutorId: &mesos.ExecutorID{Value: &[]string{"t", "e"}[seed%2]}, Message: text(), Timestamp: new(r.Float64()),
				Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: text()}}}, ContainerStatus: &mesos.ContainerStatus{},
				CheckStatus: &mesos.CheckStatusInfo{}, Limitation: &mesos.TaskResourceLimitation{}, Healthy: new(true),
			}))
		}
		if got, want := keep(linkv1.BriefStatuses("t", all)), keep(all); !bytes.HasSuffix(got, want) {
			t.Fatalf("seed %d: the master keeps %q, want %q", seed, got, want)
		}
	}
}
