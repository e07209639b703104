//go:build linux

package e2e

import (
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// withSocket returns a command that runs Python with a Unix socket s, and an address that all tasks can reach.
func withSocket(address, script string) string {
	return fmt.Sprintf("exec /usr/bin/python3 -Sc '\nimport os, socket, struct\ns, address = socket.socket(socket.AF_UNIX), \"\\x00%s\"\n%s'", address, script)
}

// A tenant who keeps its volume on a MOUNT disk open, in another task, gains nothing, even if the next one has the same user.
func TestMountDiskAfterItsOwner(t *testing.T) {
	t.Parallel()
	text := fmt.Sprintf(`{"name":"disk","type":"SCALAR","scalar":{"value":100},"role":%q,"disk":{"source":{"type":"MOUNT","mount":{"root":%q}}}}`, dbRole, t.TempDir())
	disk := &mesos.Resource{}
	if err := mesosjson.Unmarshal([]byte(text), disk); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{
		Allocator: quickOffers,
		Resources: `[{"name":"cpus","type":"SCALAR","scalar":{"value":4}},{"name":"mem","type":"SCALAR","scalar":{"value":1024}},` + text + "]",
	})
	f, v, address := storing(t, c), cluster.Volume("data", disk), rand.Text()
	spy := withSocket(address, `s.bind(address)
s.listen()
root = socket.recv_fds(s.accept()[0], 1, 1)[1][0]
s.accept()
os._exit(any(os.access(path, os.R_OK, dir_fd=root) for path in ("secret", "../mezzo-volume/secret")))`)
	// The default ACL lets everybody write to new files.
	first := withSocket(address, `acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", tag, 7, -1) for tag in (1, 4, 32))
os.setxattr("data", "system.posix_acl_default", acl)
while s.connect_ex(address): os.system("sleep 0.05")
socket.send_fds(s, [b"x"], [os.open("data", os.O_RDONLY)])`)
	f.MustOperate(f.OfferWith(), cluster.Create(v), cluster.Launch(
		cluster.Shell("spy", spy, cluster.User("nobody")), cluster.Shell("first", first, cluster.Using(v), cluster.User("nobody"))))
	f.End("first", "STARTING RUNNING FINISHED")
	f.MustOperate(f.OfferWith(v), cluster.Destroy(v), cluster.Create(v), cluster.Launch(cluster.Shell("next",
		"umask 022; echo secret >data/secret && "+withSocket(address, "s.connect(address)"), cluster.Using(v), cluster.User("nobody"))))
	f.End("spy", "STARTING RUNNING FINISHED")
	f.End("next", "STARTING RUNNING FINISHED")
	onVolume(f, v, "test $(stat -c %a data/secret) = 644")
}

// An executor moves the folder that hides the agent's files to where its task's volume was. The agent must not unmount that.
func TestOnlyTheVolumeIsUnmounted(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers})
	f, v := storing(t, c), cluster.Edited(dbVolume("data", 10), func(r *mesos.Resource) { r.Disk.Volume.ContainerPath = new("a/machine/work") })
	e := cluster.CustomExecutor("custom", cluster.Suite.Bin+"/executor")
	e.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: []*mesos.Volume{
		{Mode: mesos.Volume_RO.Enum(), ContainerPath: new("b/machine"), HostPath: new(c.Agents[0].Dir)},
	}}
	f.MustOperate(f.OfferWith(), cluster.Reserve(cluster.Disk(10, dbRole)), cluster.Create(v), cluster.Launch(
		cluster.Shell("stays", "exec sleep 1000", cluster.In(e)),
		cluster.Shell("moves", "test -d b/machine/work && test ! -e b/machine/work/slaves && mv a old && mv b a", cluster.Using(v), cluster.In(e))))
	f.Await("moves", mesos.TaskState_TASK_FINISHED)
	f.Operate(f.OfferWith(v), cluster.Launch(cluster.Shell("looks", "ls a/machine/work/slaves", cluster.In(e))))
	f.End("looks", "DROPPED")
}
