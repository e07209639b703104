package agent

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A team that may use the volumes rclone/web-* could otherwise reach other volumes, or name a socket of its own as the driver.
func TestNamesOfVolumes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ driver, name, says string }{
		{"rclone", "web-logs", ""},
		{"nfs.csi.k8s.io", "web/..logs/", ""},
		{"rclone", "web-/../payroll", "must not have .."},
		{"rclone/web-/../../../../tmp/mine", "v", "contains a slash"},
		{"/tmp/mine", "v", "contains a slash"},
	} {
		err := checkVolumes([]*mesos.Volume{{
			ContainerPath: proto.String("data"), Mode: mesos.Volume_RW.Enum(), Source: &mesos.Volume_Source{
				Type: mesos.Volume_Source_DOCKER_VOLUME.Enum(), DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: &c.driver, Name: &c.name},
			},
		}})
		if (c.says == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestDeepVolumePaths(t *testing.T) {
	t.Parallel()
	for depth, valid := range map[int]bool{maxVolumeDepth: true, maxVolumeDepth + 1: false} {
		err := checkVolumes([]*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), HostPath: new("/data"), ContainerPath: new(strings.Repeat("/a", depth))}})
		if (err == nil) != valid {
			t.Errorf("%d levels: got %v, want it to be valid: %v", depth, err, valid)
		}
	}
}
