package taskinfo

import (
	"errors"
	"iter"
	"maps"
	"slices"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// This file keeps the values of secrets apart from the tasks that they belong to. Tasks are shown to others and written to disks. Only the
// message that launches a task has its secrets, and only the agent's memory keeps them until then.

// TakeSecrets removes the values of all secrets from a task and returns them.
func TakeSecrets(t *mesos.TaskInfo) [][]byte {
	var values [][]byte
	for s := range allSecrets(t) {
		if v := s.GetValue(); v != nil {
			values = append(values, v.GetData())
			v.Data = []byte{}
		}
	}
	for i := range images(t) {
		if old := i.GetDocker().GetCredential(); old != nil { // agents refuse these anyway
			old.Secret = nil
		}
	}
	return values
}

// SecretsSize returns how many bytes values take.
func SecretsSize(values [][]byte) int {
	n := 0
	for _, v := range values {
		n += len(v)
	}
	return n
}

// GiveSecrets puts values that TakeSecrets has returned into the same task.
func GiveSecrets(t *mesos.TaskInfo, values [][]byte) error {
	for s := range allSecrets(t) {
		v := s.GetValue()
		if v == nil {
			continue
		}
		if len(values) == 0 {
			return errors.New("the task has lost its secrets")
		}
		v.Data, values = values[0], values[1:]
	}
	return nil
}

// allSecrets returns a task's secrets, always in the same order.
func allSecrets(t *mesos.TaskInfo) iter.Seq[*mesos.Secret] {
	return func(yield func(*mesos.Secret) bool) {
		for s := range unchecked(t) {
			if s != nil && !yield(s) {
				return
			}
		}
	}
}

// unchecked returns what all does, and nil wherever a secret could be and isn't.
func unchecked(t *mesos.TaskInfo) iter.Seq[*mesos.Secret] {
	return func(yield func(*mesos.Secret) bool) {
		for _, c := range [...]*mesos.CommandInfo{
			t.GetCommand(), t.GetExecutor().GetCommand(), t.GetHealthCheck().GetCommand(), t.GetCheck().GetCommand().GetCommand(),
		} {
			for _, v := range c.GetEnvironment().GetVariables() {
				if !yield(v.GetSecret()) {
					return
				}
			}
		}
		for i := range images(t) {
			if !yield(i.GetDocker().GetConfig()) {
				return
			}
		}
		for v := range volumes(t) {
			if !yield(v.GetSource().GetSecret()) {
				return
			}
			csi := v.GetSource().GetCsiVolume().GetStaticProvisioning()
			for _, secrets := range [...]map[string]*mesos.Secret{csi.GetNodeStageSecrets(), csi.GetNodePublishSecrets()} {
				if len(secrets) == 0 { // sorting even nothing allocates, and a task can have thousands of volumes
					continue
				}
				for _, name := range slices.Sorted(maps.Keys(secrets)) {
					if !yield(secrets[name]) {
						return
					}
				}
			}
		}
	}
}

// images returns the images that a task runs in or mounts. Some may be nil.
func images(t *mesos.TaskInfo) iter.Seq[*mesos.Image] {
	return func(yield func(*mesos.Image) bool) {
		if !yield(t.GetContainer().GetMesos().GetImage()) || !yield(t.GetExecutor().GetContainer().GetMesos().GetImage()) {
			return
		}
		for v := range volumes(t) {
			if !yield(v.GetImage()) {
				return
			}
		}
	}
}

// volumes returns the volumes of a task, also those that are resources. Some may be nil.
func volumes(t *mesos.TaskInfo) iter.Seq[*mesos.Volume] {
	return func(yield func(*mesos.Volume) bool) {
		for _, c := range [...]*mesos.ContainerInfo{t.GetContainer(), t.GetExecutor().GetContainer()} {
			for _, v := range c.GetVolumes() {
				if !yield(v) {
					return
				}
			}
		}
		for _, resources := range [...][]*mesos.Resource{t.GetResources(), t.GetExecutor().GetResources()} {
			for _, r := range resources {
				if !yield(r.GetDisk().GetVolume()) {
					return
				}
			}
		}
	}
}
