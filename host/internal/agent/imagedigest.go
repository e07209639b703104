package agent

import (
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/container/pullonly"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// followImageDigest applies jobproto.ImageDigestLabel and jobproto.ByDigestLabel.
func followImageDigest(s *containerizer.Spec) {
	switch wish := s.Labels[jobproto.ImageDigestLabel]; {
	case s.Image == nil || s.Image.Appc != nil:
	case wish == jobproto.LookUpDigest:
		s.Image.LookUp, s.Image.Refresh = s.Labels[pullonly.Label] == "true", true // an older runtime knows only Refresh
	case wish != "" && wish != jobproto.ReportDigest:
		s.Image.Digest, s.Image.ByDigest = wish, s.Labels[jobproto.ByDigestLabel] == wish
	}
}

// labelImageDigest adds jobproto.ImageDigestLabel to the status of a task that has asked for it.
func (t *task) labelImageDigest(s *mesos.TaskStatus) {
	if c := t.container(); c != nil && c.imageDigest != "" && (s.GetState() == mesos.TaskState_TASK_RUNNING || c.end.failed != nil) {
		label := &mesos.Label{Key: new(jobproto.ImageDigestLabel), Value: new(c.imageDigest)}
		s.Labels = &mesos.Labels{Labels: append(s.GetLabels().GetLabels(), label)}
	}
}
