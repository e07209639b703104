//go:build linux

package hostile

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// longestString is the limit for most strings in a call, in bytes.
const longestString = 128 << 10

// A path takes many times its length in memory once it's split, and a "<" takes six bytes in JSON.
func TestLongNames(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	f.Run(cluster.Sleeper("parent"))
	api, own := cluster.AgentAPI{T: t, Address: c.Agents[0].Address, Header: mallory.Header()}, f.ContainerOf("parent")
	long := strings.Repeat("<", longestString)
	image := &mesos.Image{Type: mesos.Image_APPC.Enum(), Appc: &mesos.Image_Appc{
		Name: &long, Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new("os"), Value: new(strings.Repeat("<", 2<<20))}}},
	}}
	secret := &mesos.Volume{Mode: mesos.Volume_RO.Enum(), ContainerPath: &long, Source: &mesos.Volume_Source{
		Type: mesos.Volume_Source_SECRET.Enum(), Secret: &mesos.Secret{Type: mesos.Secret_VALUE.Enum(), Value: &mesos.Secret_Value{Data: []byte("x")}},
	}}
	b.endures(func() {
		for levels, status := range map[int]int{longestString / 4: http.StatusNotFound, 3 << 20: http.StatusBadRequest} {
			path := f.SandboxPath("parent", "stdout") + strings.Repeat("/a", levels)
			api.Must(fmt.Sprintf(`{"type":"READ_FILE","read_file":{"offset":0,"path":%q}}`, path), status, "")
		}
		for want, change := range map[string]cluster.Change{
			"URIs have more than":            cluster.Fetching(slices.Repeat([]*mesos.CommandInfo_URI{{Value: &long}}, 16)...),
			"and credentials have more than": inContainer(&mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Mesos: &mesos.ContainerInfo_MesosInfo{Image: image}}),
			"a path of a volume has more":    inContainer(&mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: []*mesos.Volume{secret}}),
		} {
			id := strings.ReplaceAll(want, " ", "-")
			f.Launch(cluster.Shell(id, "true", change))
			if s := f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) }); !strings.Contains(s.GetMessage(), want) {
				t.Errorf("got %.200q, want %q", s.GetMessage(), want)
			}
		}
	})
	// A short name can stand for a long path of the parent.
	deep := strings.Repeat(strings.Repeat("<", 250)+"/", 12)
	api.Must(cluster.ContainerCall(launchContainer, own+".a", cluster.Running("sleep 1000"), fromParent(1, deep)), http.StatusOK, "")
	api.Must(cluster.ContainerCall(launchContainer, own+".a.b", cluster.Running("true"), fromParent(2, "v0")), http.StatusOK, "")
	api.Must(cluster.ContainerCall(launchContainer, own+".a.c", cluster.Running("true"), fromParent(100, "v0")), http.StatusBadRequest, "use shorter ones")
}

func inContainer(c *mesos.ContainerInfo) cluster.Change {
	return func(t *mesos.TaskInfo) { t.Container = c }
}

// fromParent returns a container in JSON that mounts a path of its parent's sandbox at v0, v1 and so on.
func fromParent(times int, path string) string {
	var all []string
	for i := range times {
		all = append(all, fmt.Sprintf(`{"mode":"RW","container_path":"v%d","source":{"type":"SANDBOX_PATH","sandbox_path":{"type":"PARENT","path":%q}}}`, i, path))
	}
	return `"container":{"type":"MESOS","volumes":[` + strings.Join(all, ",") + `]}`
}
