package master

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// anyEncoding returns a random message, and says whether it's damaged. If not, it is encoded as masters and agents do it, and may
// have fields that they don't know.
func anyEncoding(t *rapid.T, m proto.Message) (data []byte, damaged bool) {
	words := []string{"", "a", "t1", "cpus"}
	if rapid.IntRange(0, 5).Draw(t, "long") == 0 {
		words = append(words, strings.Repeat("x", maxStatuses))
	}
	fill(t, m.ProtoReflect(), words, rapid.IntRange(0, 4).Draw(t, "depth"))
	m.ProtoReflect().SetUnknown(rapid.SampledFrom([][]byte{nil, nil, {4 << 3, 1}, {0xf8, 1, 1}}).Draw(t, "unknown"))
	data = encode(m)
	at := rapid.IntRange(0, len(data)-1).Draw(t, "at")
	switch rapid.IntRange(0, 5).Draw(t, "damage") {
	case 0:
		data[at] = rapid.Byte().Draw(t, "byte")
	case 1:
		data = data[:at]
	case 2:
		data = slices.Concat(data, data)
	default:
		return data, false
	}
	return data, true
}

func TestSkimmingIsLikeDecoding(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var s skimmer
		for range 5 {
			info := &mesos.TaskInfo{}
			data, damaged := anyEncoding(t, &mesos.TaskInfo{})
			for _, r := range rapid.SliceOfN(rapid.SampledFrom([]string{"cpus", "mem"}), 0, 2).Draw(t, "resources") {
				data = append(data, encode(&mesos.TaskInfo{Resources: []*mesos.Resource{{
					Name: &r, Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: proto.Float64(1)},
				}}})...)
			}
			want, got := decodeReported(data, info), s.skim(data)
			if got == nil && want != nil || got != nil && want == nil && !damaged {
				t.Fatalf("skimming %x: %v, but decoding: %v", data, got, want)
			}
			if got == nil && (s.task != info.GetTaskId().GetValue() || s.agent != info.GetAgentId().GetValue() || !s.resources.Equal(readUsed(info.GetResources()))) {
				t.Fatalf("skimmed task %q on %q with %s from %v", s.task, s.agent, s.resources, info)
			}
		}
	})
}

func TestReportedStatusesAreKeptLikeOthers(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		for range 5 {
			s, want, got := &mesos.TaskStatus{}, Task{ID: "t1"}, Task{ID: "t1"}
			data, damaged := anyEncoding(t, &mesos.TaskStatus{})
			if decodeReported(data, s) == nil {
				want.appendStatus(s)
			}
			got.appendReported(data)
			if s := want.LatestStatus(); s != nil && !math.IsNaN(s.GetTimestamp()) &&
				want.LatestGist() != (StatusGist{s.GetState(), s.GetTimestamp(), s.GetHealthy(), s.Healthy != nil && !s.GetHealthy()}) {
				t.Errorf("got the gist %+v for %v", want.LatestGist(), s)
			}
			if !damaged && !bytes.Equal(got.statuses, want.statuses) || got.statuses != nil && !proto.Equal(got.LatestStatus(), want.LatestStatus()) {
				t.Fatalf("of %x, the task keeps %x, want %x", data, got.statuses, want.statuses)
			}
		}
	})
}

func TestSkimmingLimitsParts(t *testing.T) {
	t.Parallel()
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: new("t1")}, State: mesos.TaskState_TASK_RUNNING.Enum(), Labels: &mesos.Labels{}}
	for _, labels := range []int{maxStatusParts - 3, maxStatusParts - 2} {
		status.Labels.Labels = slices.Repeat([]*mesos.Label{{Key: new("")}}, labels)
		var kept Task
		if kept.appendReported(encode(status)); (kept.statuses != nil) != (labels+3 <= maxStatusParts) {
			t.Errorf("of a status with %d labels, the task keeps %x", labels, kept.statuses)
		}
	}
}
