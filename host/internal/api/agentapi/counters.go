package agentapi

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// blockIO converts what a container has read and written. Mesos has it where the kernel counts throttled operations.
func blockIO(devices []isolator.DeviceIO) *mesos.CgroupInfo_Blkio_Statistics {
	if len(devices) == 0 {
		return nil
	}
	out := &mesos.CgroupInfo_Blkio_Statistics{}
	for _, d := range devices {
		s := &mesos.CgroupInfo_Blkio_Throttling_Statistics{
			Device: &mesos.Device_Number{MajorNumber: proto.Uint64(uint64(d.Major)), MinorNumber: proto.Uint64(uint64(d.Minor))},
		}
		for _, c := range d.Counts {
			op := mesos.CgroupInfo_Blkio_Operation(mesos.CgroupInfo_Blkio_Operation_value[strings.ToUpper(c.Operation)])
			s.IoServiced = append(s.IoServiced, &mesos.CgroupInfo_Blkio_Value{Op: op.Enum(), Value: proto.Uint64(c.Operations)})
			s.IoServiceBytes = append(s.IoServiceBytes, &mesos.CgroupInfo_Blkio_Value{Op: op.Enum(), Value: proto.Uint64(c.Bytes)})
		}
		out.Throttling = append(out.Throttling, s)
	}
	return out
}

// perf converts performance counters. Mesos has a field for each event, with the event's name. Others are left out.
func perf(sample *isolator.PerfSample) *mesos.PerfStatistics {
	if sample == nil {
		return nil
	}
	out := &mesos.PerfStatistics{
		Timestamp: proto.Float64(float64(sample.Timestamp.UnixMicro()) / 1e6), Duration: proto.Float64(sample.DurationSecs),
	}
	m := out.ProtoReflect()
	for _, c := range sample.Counts {
		field := m.Descriptor().Fields().ByName(protoreflect.Name(strings.ToLower(strings.ReplaceAll(c.Event, "-", "_"))))
		switch {
		case field == nil || field.HasPresence() && m.Has(field):
		case field.Kind() == protoreflect.DoubleKind:
			m.Set(field, protoreflect.ValueOfFloat64(c.Value))
		case field.Kind() == protoreflect.Uint64Kind:
			m.Set(field, protoreflect.ValueOfUint64(uint64(max(c.Value, 0))))
		}
	}
	return out
}
