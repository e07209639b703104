package job

import (
	"reflect"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

var hostname = lazyregexp.New(`^[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?$`)

// PullsWithSecret reports whether the task's image needs a secret.
func (t *Task) PullsWithSecret() bool {
	return slices.ContainsFunc(t.Secrets, func(s Secret) bool { return s.Pull })
}

// DockerArguments returns the value of Version.DockerArguments for a job's next version. j is nil for a new job. A restart,
// a new secret or a new count must not change the command that a task runs, so an unchanged task keeps its previous setting.
func DockerArguments(j *Job, next *Spec) bool {
	if j != nil {
		for _, v := range slices.Backward(j.Versions) {
			if reflect.DeepEqual(v.Spec.Task.WithoutBackups().WithoutDigests(), next.Task.WithoutBackups().WithoutDigests()) {
				return v.DockerArguments
			}
		}
	}
	return true
}

// checkProcess validates the settings that override an image's settings.
func (t *Task) checkProcess(p *problems) {
	validHostname := t.Hostname == "" || t.Hostname == idAsHostname || hostname().MatchString(t.Hostname)
	p.require(validHostname, "hostname can have up to 63 letters, digits, dots and dashes, not %.70q", t.Hostname)
	if t.WorkingDir != "" {
		p.require(t.Image != "", "working_dir needs an image; without one, the task runs in its sandbox")
		p.require(strings.HasPrefix(t.WorkingDir, "/"), "working_dir must be an absolute path, not %.70q", t.WorkingDir)
	}
	if len(t.Entrypoint) > 0 {
		p.require(t.Image != "" && t.Command == "", "entrypoint needs an image, and goes with args, not with command")
		p.require(t.Entrypoint[0] != "" || len(t.Entrypoint) == 1 && len(t.Args) > 0, `entrypoint must begin with a program, or be [""] in a task with args`)
	}
}
