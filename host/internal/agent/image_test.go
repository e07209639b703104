package agent

import (
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestImages(t *testing.T) {
	t.Parallel()
	mesosImage := func(i *mesos.Image) *mesos.ContainerInfo {
		return &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Mesos: &mesos.ContainerInfo_MesosInfo{Image: i}}
	}
	named := &mesos.Image_Docker{Name: proto.String("redis:7")}
	secret := &mesos.Image_Docker{Name: proto.String("redis:7"), Config: &mesos.Secret{
		Type: mesos.Secret_VALUE.Enum(), Value: &mesos.Secret_Value{Data: []byte(`{"auths": {}}`)},
	}}
	docker := func(change func(*mesos.ContainerInfo_DockerInfo)) *mesos.ContainerInfo {
		d := &mesos.ContainerInfo_DockerInfo{Image: proto.String("redis:7")}
		change(d)
		return &mesos.ContainerInfo{Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: d}
	}
	for name, c := range map[string]struct {
		info    *mesos.ContainerInfo
		want    *containerizer.Image
		refused string
	}{
		"none":     {nil, nil, ""},
		"no image": {mesosImage(nil), nil, ""},
		"mesos":    {mesosImage(&mesos.Image{Type: mesos.Image_DOCKER.Enum(), Docker: named}), &containerizer.Image{Name: "redis:7"}, ""},
		"not cached": {mesosImage(&mesos.Image{Type: mesos.Image_DOCKER.Enum(), Docker: secret, Cached: proto.Bool(false)}),
			&containerizer.Image{Name: "redis:7", DockerConfig: `{"auths": {}}`, Refresh: true}, ""},
		"docker": {docker(func(d *mesos.ContainerInfo_DockerInfo) { d.ForcePullImage = proto.Bool(true) }),
			&containerizer.Image{Name: "redis:7", Refresh: true, LikeDocker: true}, ""},
		"docker with credentials": {&mesos.ContainerInfo{
			Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: &mesos.ContainerInfo_DockerInfo{Image: new("redis:7")},
			Mesos: &mesos.ContainerInfo_MesosInfo{Image: &mesos.Image{Type: mesos.Image_DOCKER.Enum(), Docker: secret}},
		}, &containerizer.Image{Name: "redis:7", DockerConfig: `{"auths": {}}`, LikeDocker: true}, ""},

		"appc":     {mesosImage(&mesos.Image{Type: mesos.Image_APPC.Enum(), Appc: &mesos.Image_Appc{}}), nil, "appc.name"},
		"nameless": {mesosImage(&mesos.Image{Type: mesos.Image_DOCKER.Enum()}), nil, "no name"},
		"parameters": {docker(func(d *mesos.ContainerInfo_DockerInfo) {
			d.Parameters = []*mesos.Parameter{{Key: proto.String("memory"), Value: proto.String("1g")}}
		}), nil, "memory"},
	} {
		err := checkImage(c.info)
		if c.refused != "" {
			if err == nil || !strings.Contains(err.Error(), c.refused) {
				t.Errorf("%s: %v, want %q", name, err, c.refused)
			}
			continue
		}
		got := image(c.info)
		if err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v (%v), want %+v", name, got, err, c.want)
		}
	}
}

// With the label, a container of type MESOS runs what one of type DOCKER would.
func TestDockerArgumentsLabel(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		command    *mesos.CommandInfo
		parameters []*mesos.Parameter
	}{
		"arguments": {&mesos.CommandInfo{Shell: new(false), Arguments: []string{"a"}}, nil},
		"entrypoint": {
			&mesos.CommandInfo{Shell: new(false), Value: new("run"), Arguments: []string{"run", "a"}},
			[]*mesos.Parameter{{Key: new("entrypoint"), Value: new("run")}},
		},
	} {
		image := &mesos.Image{Type: mesos.Image_DOCKER.Enum(), Docker: &mesos.Image_Docker{Name: new("x")}}
		got := askedFor(&mesos.TaskInfo{
			Command: c.command, Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new(jobproto.DockerArgumentsLabel), Value: new("true")}}},
			Container: &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Mesos: &mesos.ContainerInfo_MesosInfo{Image: image}},
		})
		docker := &mesos.ContainerInfo_DockerInfo{Image: new("x"), Parameters: c.parameters}
		want := askedFor(&mesos.TaskInfo{
			Command:   &mesos.CommandInfo{Shell: new(false), Arguments: []string{"a"}},
			Container: &mesos.ContainerInfo{Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: docker},
		})
		if !reflect.DeepEqual(got.Command, want.Command) || !reflect.DeepEqual(got.Image, want.Image) {
			t.Errorf("%s: runs %+v in %+v, want %+v in %+v", name, got.Command, got.Image, want.Command, want.Image)
		}
	}
}
