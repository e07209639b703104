package master

import (
	"github.com/mezzo-cluster/mezzo/host/excerpt"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A framework can take megabytes, and can grow after its tasks were launched. If agents had to pay for all of that, a tenant could
// get them refused. So once they have used a part of their budget, the master keeps only a brief description of a large framework that
// they report. The framework sends the full description when it subscribes.
const (
	// briefSize is the most that a brief description takes in a report, unless an agent has made up the principal.
	briefSize = 8 << 10
	// fullShare is the part of the budget up to which descriptions are kept in full.
	fullShare = 8
)

// readFramework returns a framework in a report. data is the encoded info.
func readFramework(info *mesos.FrameworkInfo, data []byte) *reportedFramework {
	return &reportedFramework{
		info:    &mesos.FrameworkInfo{Id: info.GetId(), Principal: info.Principal, FailoverTimeout: info.FailoverTimeout},
		encoded: data, size: sizeOf(info, nil) + len(data) + ownerSize(info.GetPrincipal()),
	}
}

// briefOf returns what the master needs to keep a framework's tasks. The result has no roles.
func briefOf(info *mesos.FrameworkInfo) *mesos.FrameworkInfo {
	const longest = 128
	brief := &mesos.FrameworkInfo{
		Id: info.GetId(), Principal: info.Principal, FailoverTimeout: info.FailoverTimeout, Checkpoint: info.Checkpoint,
		Name: new(excerpt.Of(info.GetName(), longest)), User: new(excerpt.Of(info.GetUser(), longest)),
	}
	has := capabilitiesOf(info)
	for c := mesos.FrameworkInfo_Capability_UNKNOWN; mesos.FrameworkInfo_Capability_Type_name[int32(c)] != ""; c++ {
		if has.Has(c) || c == mesos.FrameworkInfo_Capability_MULTI_ROLE {
			brief.Capabilities = append(brief.Capabilities, &mesos.FrameworkInfo_Capability{Type: c.Enum()})
		}
	}
	return brief
}

// shorten makes the frameworks in a chunk brief if its peer has little room. In that case, frameworks that the master already knows
// count for even less.
func (m *Master) shorten(peer string, chunk *report) {
	tight := peer != "" && m.usedBy(peer)+chunk.size > m.cfg.MaxAgentBytes/fullShare
	for i, rf := range chunk.frameworks {
		if tight && rf.brief != nil {
			chunk.frameworks[i], chunk.size = rf.brief, chunk.size+rf.brief.size-rf.size
		}
		if rf.brief = nil; tight && m.frameworks.tree.get(rf.info.GetId().GetValue()) != nil {
			chunk.size -= frameworkOverhead
		}
	}
}
