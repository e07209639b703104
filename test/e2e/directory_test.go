//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// awkwardGetent is a script that logs each query and runs the real getent. For a few users, it misbehaves instead.
const awkwardGetent = `#!/bin/sh
echo "$*" >>%[1]s/asked
case "$*" in
*" hangs" | *" 7777") exec sleep 1000 ;;
*" garbage" | *"initgroups dir-broken") echo "<html>" ;;
*" endless") exec yes ;;
*" fails") echo "no socket" >&2; exit 1 ;;
*" DIR-ALICE") exec %[1]s/real passwd dir-alice ;; # as Active Directory does
*) exec %[1]s/real "$@" ;;
esac
`

// startWithDirectory starts a cluster whose daemons run in their own mount namespaces, where NSS has extra accounts. It
// returns the folder that holds those accounts and the daemons' getent.
func startWithDirectory(t *testing.T) (*cluster.Cluster, string) {
	t.Helper()
	if found, _ := filepath.Glob("/usr/lib/libnss_extrausers.so*"); found == nil {
		if found, _ = filepath.Glob("/usr/lib/*/libnss_extrausers.so*"); found == nil {
			t.Fatal("this test needs Debian's libnss-extrausers: run scripts/deps")
		}
	}
	dir := t.TempDir()
	cluster.Write(t, dir, "nsswitch.conf", "passwd: files extrausers\ngroup: files extrausers\nhosts: files\n")
	cluster.Write(t, dir, "passwd", "dir-alice:x:7001:7100:Alice:/var/lib/extrausers/home:/bin/sh\ndir-plugin:x:7002:7100::/:/bin/sh\ndir-broken:x:7003:7100::/:/bin/sh\n")
	cluster.Write(t, dir, "group", "dir-staff:x:7100:\ndir-data:x:7101:dir-alice\n")
	cluster.Write(t, dir, "getent", fmt.Sprintf(awkwardGetent, dir))
	c := cluster.New(t, cluster.Site{Allocator: "user = \"dir-plugin\"\n  group = \"dir-data\""})
	c.Script(t, dir, "cp /usr/bin/getent real; mkdir home; chown 7001 home; chmod 755 . getent; chmod 644 passwd group nsswitch.conf")
	through := []string{"unshare", "--mount", "sh", "-ec", `mount --bind "$0" /var/lib/extrausers; mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf
		mount --bind "$0/getent" /usr/bin/getent; exec "$@"`, dir}
	c.Master.Through, c.Agents[0].Through = through, through
	c.Start()
	return c, dir
}

// Tasks and plugins can run as users that are only known through NSS, such as LDAP users.
func TestUsersOfADirectory(t *testing.T) {
	t.Parallel()
	c, dir := startWithDirectory(t)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("hangs", "true", cluster.User("hangs"))) // this user's lookup hangs, which must not delay other tasks

	out := f.Output(a, "alice", `echo $(id -u) $(id -G) $HOME $(stat -c %u:%g . stdout)`, cluster.User("dir-alice"))
	if strings.TrimSpace(out) != "7001 7100 7101 /var/lib/extrausers/home 7001:7100 7001:7100" {
		t.Errorf("the task prints %q", out)
	}
	browseSandbox := func() string {
		return cluster.Ask(t, http.MethodGet, a.Address, "/files/browse?path="+url.QueryEscape(f.SandboxPath("alice", "")), "", nil).Body
	}
	if files := browseSandbox(); !strings.Contains(files, `"uid":"dir-alice"`) || !strings.Contains(files, `"gid":"dir-staff"`) {
		t.Errorf("the sandbox has %s", files)
	}
	c.Script(t, a.WorkDir(), "find . -path '*/executors/alice/*' -name stderr -exec chown 7777 {} +") // getent hangs for this owner
	if files := browseSandbox(); !strings.Contains(files, `"uid":"7777"`) {
		t.Errorf("the sandbox has %s", files)
	}
	processes, _ := filepath.Glob("/proc/*/status")
	if !slices.ContainsFunc(processes, func(file string) bool {
		status, _ := os.ReadFile(file)
		return strings.Contains(string(status), "Uid:\t7002\t") && strings.Contains(string(status), "Gid:\t7101\t")
	}) {
		t.Error("the allocator doesn't run as its user and group")
	}
	f.Output(a, "local", "true", cluster.User("daemon"))
	if asked, err := os.ReadFile(filepath.Join(dir, "asked")); err != nil || strings.Contains(string(asked), "daemon") || strings.Contains(string(asked), " 1\n") {
		t.Errorf("a local user waits for getent: %s, %v", asked, err)
	}
	badUsersFail(t, c, f, dir)
}

// badUsersFail checks that a task fails if its user can't be looked up, or if a user from its image has the UID or GID of an NSS account.
func badUsersFail(t *testing.T, c *cluster.Cluster, f *cluster.Framework, dir string) {
	t.Helper()
	image := inImage(push(t, serveRegistry(t, nil)+"/poses", busybox(t, v1.Config{},
		file{name: "etc/passwd", content: "as-user:x:7001:8765::/:\nas-group:x:4321:7101::/:\n", mode: 0o644})))
	for user, says := range map[string]string{"as-user": "user ID 7001 of dir-alice", "as-group": "group ID 7101 of dir-data"} {
		f.Launch(cluster.Shell(user, "true", image, cluster.User(user)))
		failsSaying(f, user, says)
	}
	for user, says := range map[string]string{
		"dir-none": "unknown user dir-none", "7001": "unknown user 7001", "--help": "unknown user --help",
		"DIR-ALICE": `the machine calls that user "dir-alice"`, "garbage": `getent passwd printed "<html>\n"`,
		"dir-broken": `getent initgroups printed "<html>\n"`, "endless": "printed more than 16 MiB", "fails": `exit status 1: "no socket"`,
	} {
		f.Launch(cluster.Shell(user, "true", cluster.User(user)))
		failsSaying(f, user, says)
	}
	failsSaying(f, "hangs", "run getent passwd: no answer within 10s")

	c.Script(t, dir, "chmod -x getent")
	f.Launch(cluster.Shell("missing", "true", cluster.User("dir-alice")))
	failsSaying(f, "missing", `"getent": executable file not found`)
	f.Output(c.Agents[0], "still-local", "true", cluster.User("daemon"))
	c.Script(t, dir, "echo 'passwd: files # extrausers' >nsswitch.conf")
	f.Launch(cluster.Shell("only-files", "true", cluster.User("dir-alice")))
	failsSaying(f, "only-files", "unknown user dir-alice")
}

func failsSaying(f *cluster.Framework, task, says string) {
	f.T.Helper()
	s := f.AwaitStatus(task, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
	if s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), says) {
		f.T.Errorf("%s: %s %q, want %q", task, s.GetState(), s.GetMessage(), says)
	}
}
