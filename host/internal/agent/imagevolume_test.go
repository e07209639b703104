package agent

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestImageVolumes(t *testing.T) {
	t.Parallel()
	volume := func(path string, change func(*mesos.Volume)) *mesos.Volume {
		v := &mesos.Volume{ContainerPath: &path, Mode: mesos.Volume_RO.Enum(), Image: &mesos.Image{
			Type: mesos.Image_DOCKER.Enum(), Docker: &mesos.Image_Docker{Name: proto.String("redis:7")}, Cached: proto.Bool(true),
		}}
		change(v)
		return v
	}
	none := func(*mesos.Volume) {}
	good := []*mesos.Volume{volume("data/", none), volume("/srv", func(v *mesos.Volume) { v.Mode = mesos.Volume_RW.Enum() })}
	if err := checkVolumes(good); err != nil {
		t.Error(err)
	}
	got := imageVolumes(good)
	if len(got) != 2 || got[0].Path != "data" || !got[0].ReadOnly || got[0].Image.Name != "redis:7" || got[0].Image.Refresh || got[1].ReadOnly {
		t.Errorf("volumes: %+v", got)
	}
	if len(volumes(good)) != 0 || len(localVolumes(good)) != 0 {
		t.Error("images are taken for other volumes")
	}
	for says, v := range map[string]*mesos.Volume{
		"has no mode":       volume("a", func(v *mesos.Volume) { v.Mode = nil }),
		"can't be mounted":  volume("../a", none),
		"two volumes":       volume("/srv/", none),
		"another source":    volume("a", func(v *mesos.Volume) { v.HostPath = proto.String("/") }),
		"image has no name": volume("a", func(v *mesos.Volume) { v.Image.Docker = nil }),
	} {
		if err := checkVolumes(append(good, v)); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", says, err)
		}
	}
	var many []*mesos.Volume
	for i := range maxVolumes + 1 {
		many = append(many, volume(fmt.Sprint("v", i), none))
	}
	if err := checkVolumes(many); err == nil || checkVolumes(many[1:]) != nil {
		t.Errorf("%d volumes: %v", len(many), err)
	}
}
