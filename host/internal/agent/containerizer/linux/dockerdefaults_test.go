//go:build linux && !cgroups2

package linux_test

import (
	"os"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

func TestDockersWorkingDirectoryAndHostname(t *testing.T) {
	t.Parallel()
	const show = `pwd; tr '\0' '\n' </proc/$$/environ | grep ^HOSTNAME=`
	machine, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{Entrypoint: []string{"sh", "-c"}, Cmd: []string{show}})
	r.addImage(t, "own", v1.Config{Cmd: []string{"sh", "-c", show}, WorkingDir: "/etc", Env: []string{"HOSTNAME=set"}})
	inRoot, inSandbox := "/ HOSTNAME="+machine, "/mnt/mesos/sandbox HOSTNAME="+machine
	for id, c := range map[string]struct {
		change func(*containerizer.Spec)
		want   string
	}{
		"image":     {func(*containerizer.Spec) {}, inRoot},
		"arguments": {func(s *containerizer.Spec) { s.Command.Arguments = []string{show} }, inRoot},
		"set":       {func(s *containerizer.Spec) { s.Image.Name = "own" }, "/etc HOSTNAME=set"},
		"command":   {func(s *containerizer.Spec) { s.Command = containerizer.Command{Shell: true, Value: show} }, inSandbox},
		"file": {func(s *containerizer.Spec) {
			s.LocalVolumes = []containerizer.LocalVolume{{Secret: []byte("x"), Path: "app.conf"}}
		}, inSandbox},
		"mesos": {func(s *containerizer.Spec) { s.Trust, s.ImageUser = containerizer.AsUser, false }, "/mnt/mesos/sandbox"},
		"label": {func(s *containerizer.Spec) {
			s.Trust, s.ImageUser, s.Labels = containerizer.AsUser, false, map[string]string{"image_user": "true"}
		}, inRoot},
	} {
		s := r.inImage(id, "plain", "", containerizer.AsRoot, "")
		s.Command = containerizer.Command{}
		c.change(&s)
		r.expect(s, c.want)
	}
}
