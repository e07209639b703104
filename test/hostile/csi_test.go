//go:build linux

package hostile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/csidriver"
)

type provisioning = mesos.Volume_Source_CSIVolume_StaticProvisioning

// csiVolume gives a task the volume mallory-data of the tests' driver.
func csiVolume(s *provisioning) cluster.Change {
	s.VolumeId, s.VolumeCapability = new("mallory-data"), &mesos.Volume_Source_CSIVolume_VolumeCapability{
		AccessMode: &mesos.Volume_Source_CSIVolume_VolumeCapability_AccessMode{Mode: mesos.Volume_Source_CSIVolume_VolumeCapability_AccessMode_SINGLE_NODE_WRITER.Enum()},
	}
	source := &mesos.Volume_Source{
		Type: mesos.Volume_Source_CSI_VOLUME.Enum(), CsiVolume: &mesos.Volume_Source_CSIVolume{PluginName: new(csidriver.Name), StaticProvisioning: s},
	}
	return func(t *mesos.TaskInfo) {
		t.Container = &mesos.ContainerInfo{
			Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: []*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), ContainerPath: new("data"), Source: source}},
		}
	}
}

// Some drivers take any option from a volume's secrets, even which folder of the machine to mount. So a team can pass only the secrets that
// data.json lists.
func TestPoliciesSeeSecretsOfVolumes(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "csi") // a short path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	stop, err := csidriver.New("*").Serve(filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	c := configure(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("volume", "csi", fmt.Sprintf("drivers = [%[1]q]\n  config {\n    driver %[1]q {\n      endpoint = %q\n    }\n  }", csidriver.Name, "unix://"+dir+"/s"))
	}})
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {"mallory": {"roles": ["mallory"], "users": ["nobody"],
		"volumes": ["`+csidriver.Name+`/mallory-"], "volume_options": ["node_stage_secrets=password"]}}}`)
	c.Start()
	f := cluster.Subscribe(t, c, as(mallory))
	secret := func(name string) map[string]*mesos.Secret {
		return map[string]*mesos.Secret{name: {Type: mesos.Secret_VALUE.Enum(), Value: &mesos.Secret_Value{Data: []byte("type = local")}}}
	}
	for id, s := range map[string]*provisioning{"stage": {NodeStageSecrets: secret("config")}, "publish": {NodePublishSecrets: secret("config")}} {
		f.Launch(cluster.Shell(id, "true", csiVolume(s)))
		if last := f.End(id, "ERROR"); !strings.Contains(last.GetMessage(), "volume_options") {
			t.Errorf("%s: %s", id, last.GetMessage())
		}
	}
	f.Launch(cluster.Shell("listed", "true", csiVolume(&provisioning{NodeStageSecrets: secret("password")})))
	f.End("listed", "STARTING RUNNING FINISHED")
}
