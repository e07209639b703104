package linkv1

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Brief returns only the parts of a description that a master needs to keep the framework's tasks. The result has no roles.
func Brief(info *mesos.FrameworkInfo) *mesos.FrameworkInfo {
	const longest = 128
	brief := &mesos.FrameworkInfo{
		Id: info.GetId(), Principal: info.Principal, FailoverTimeout: info.FailoverTimeout, Checkpoint: info.Checkpoint,
		Name: new(display.Excerpt(info.GetName(), longest)), User: new(display.Excerpt(info.GetUser(), longest)),
	}
	for c := mesos.FrameworkInfo_Capability_UNKNOWN + 1; mesos.FrameworkInfo_Capability_Type_name[int32(c)] != ""; c++ {
		has := slices.ContainsFunc(info.GetCapabilities(), func(x *mesos.FrameworkInfo_Capability) bool { return x.GetType() == c })
		if has || c == mesos.FrameworkInfo_Capability_MULTI_ROLE {
			brief.Capabilities = append(brief.Capabilities, &mesos.FrameworkInfo_Capability{Type: c.Enum()})
		}
	}
	return brief
}
