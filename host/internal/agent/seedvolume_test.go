package agent

import (
	"runtime"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestOnlyADriversVolumeCoversASandboxFolder(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("the paths are those of Unix")
	}
	at := func(source *mesos.Volume_Source) *mesos.Volume {
		return &mesos.Volume{ContainerPath: new("/data"), Mode: mesos.Volume_RW.Enum(), Source: source}
	}
	named := func(name string) *mesos.Volume {
		return at(&mesos.Volume_Source{
			Type: mesos.Volume_Source_DOCKER_VOLUME.Enum(), DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: new("local"), Name: &name},
		})
	}
	seed := at(&mesos.Volume_Source{Type: mesos.Volume_Source_SANDBOX_PATH.Enum(), SandboxPath: &mesos.Volume_Source_SandboxPath{Path: new("seed")}})
	host := at(&mesos.Volume_Source{Type: mesos.Volume_Source_HOST_PATH.Enum(), HostPath: &mesos.Volume_Source_HostPath{Path: new("/srv")}})
	if err := checkVolumes([]*mesos.Volume{seed, named("a")}); err != nil {
		t.Error(err)
	}
	for n, refused := range [][]*mesos.Volume{{host, named("a")}, {named("a"), seed}, {seed, named("a"), named("b")}, {seed, seed}} {
		if checkVolumes(refused) == nil {
			t.Errorf("list %d has two volumes at one path, and was accepted", n)
		}
	}
}
