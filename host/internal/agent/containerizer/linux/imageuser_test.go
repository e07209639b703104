//go:build linux && !cgroups2

package linux_test

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

const (
	asUser      = containerizer.AsUser
	asRoot      = containerizer.AsRoot
	inNamespace = containerizer.InNamespace

	showUser = `echo $(id -u) $(id -g) groups $(grep Groups /proc/self/status | cut -f2) $HOME`
)

func TestUsersResolveInTheImage(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	r.addImage(t, "app", v1.Config{User: "app"})
	r.addImage(t, "homely", v1.Config{User: "1000:other", Env: []string{"HOME=/own"}})
	r.addImage(t, "scratch", v1.Config{}, []entry{{"etc/.wh.passwd", "", 0o644, 0}})
	r.addImage(t, "linked", v1.Config{User: "app"}, []entry{{"etc/passwd", "-> ../../../lib/users", 0o777, 0}, {"lib/users", "app:x:7:8::/x:", 0o644, 0}})
	r.addImage(t, "opaque", v1.Config{User: "app"}, []entry{{"etc/.wh..wh..opq", "", 0o644, 0}})
	for _, trust := range []containerizer.Trust{asRoot, inNamespace} {
		for i, c := range []struct{ image, user, want string }{
			{"plain", "", "0 0 groups 0 10 /root"},
			{"app", "", "4321 4321 groups 4321 5000 /home/app"},
			{"app", "root", "0 0 groups 0 10 /root"},
			{"homely", "", "1000 5001 groups 5001 /own"},
			{"scratch", "", "0 0 groups 0 /"},
			{"linked", "", "7 8 groups 8 5000 /x"},
			{"opaque", "", "failed: unable to find user app"},
			{"plain", "low", "1 2 groups 2 /low"},
			{"plain", "nobody", "99 99 groups 99 /"},
			{"plain", "4321", "4321 4321 groups 4321 5000 /home/app"},
			{"plain", "999", "999 0 groups 0 /"},
			{"plain", "app:other", "4321 5001 groups 5001 /home/app"},
			{"plain", "0:7", "0 7 groups 7 /root"},
			{"plain", "app:missing", "failed: unable to find group missing"},
			{"plain", "wraps", "failed: unable to find user wraps"},
		} {
			r.expect(r.inImage(fmt.Sprint("c", trust, "-", i), c.image, c.user, trust, "touch own && "+showUser), c.want)
		}
	}
	r.expect(r.inImage("machine", "plain", "bin", asRoot, "id -u"), "2")
	r.expect(r.inImage("not-machine", "plain", "bin", inNamespace, "id -u"), "failed: unable to find user bin")
	r.expect(r.inImage("large", "plain", "70000", inNamespace, "id -u"), "failed: only IDs up to 65535")
}

// This test is about tasks that have no user namespace and may not run as root. If such a task's user name exists on the
// machine, the task runs as that account. The image has no other way to select the machine's user or group IDs.
func TestImageCantChooseIDsOfTheMachine(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "app", v1.Config{User: "sly"})
	for i, c := range [][2]string{
		{"nobody", "65534 65534 groups 65534 /mnt/mesos/sandbox"},
		{"app", "4321 4321 groups 4321 5000 /home/app"},
		{"4444", "4444 4444 groups 4444 /mnt/mesos/sandbox"},
		{"4444:other", "4444 5001 groups 5001 /mnt/mesos/sandbox"},
		{"sly", "failed: user ID 0 of root"},
		{"0", "failed: user ID 0 of root"},
		{"+0", "failed: user ID 0 of root"},
		{":4444", "failed: user ID 0 of root"},
		{"root:other", "failed: user ID 0 of root"},
		{"low", "failed: user ID 1 of daemon"},
		{"65534", "failed: user ID 65534 of nobody"},
		{"app:0", "failed: group ID 0 of root"},
		{"app:wheel", "failed: group ID 10 of"},
		{"wraps", "failed: neither in the image nor on this machine"},
		{"4294967296", "failed: must be in range"},
		{itoa(firstID + 999), "failed: of a user namespace"},
		{"", "failed: can't run as its image's user"},
	} {
		r.expect(r.inImage(fmt.Sprint("c", i), "app", c[0], asUser, showUser), c[1])
	}
}

func TestRightsInAnImage(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	const show = `grep -E '^(CapEff|CapBnd|NoNewPrivs)' /proc/self/status | cut -f2 | sed 's/^0*\(.\)/\1/'; /bin/su root -c 'id -u' || echo refused`
	for i, c := range []struct {
		user  string
		trust containerizer.Trust
		want  string
	}{
		{"root", asRoot, "a80425fb a80425fb 0 0"},
		{"root", asUser, "a00405fb a00405fb 0 0"},
		{"root", inNamespace, "a00405fb a00405fb 0 0"},
		{"app", asRoot, "0 a80425fb 0 0"},
		{"app", inNamespace, "0 a00425fb 0 0"},
		{"app", asUser, "0 a00405fb 1 refused"},
	} {
		r.expect(r.inImage(fmt.Sprint("c", i), "plain", c.user, c.trust, show), c.want)
	}
	strict := withRegistry(t, func(c *launcher.Config) { c.Privileges.NoNewPrivs, c.Privileges.Bounding = true, []string{"CAP_KILL"} })
	strict.addImage(t, "plain", v1.Config{})
	strict.expect(strict.inImage("strict", "plain", "app", asRoot, show), "0 20 1 refused")
	few := withRegistry(t, func(c *launcher.Config) { c.Privileges.FewCapabilities = true })
	few.addImage(t, "plain", v1.Config{})
	few.expect(few.inImage("few", "plain", "root", asRoot, show), "800405fb 800405fb 0 0")
}

func TestOwnNetworkIsOpenToAllUsers(t *testing.T) {
	t.Parallel()
	const setting = "/proc/sys/net/ipv4/ip_unprivileged_port_start"
	machine, err := os.ReadFile(setting)
	if err != nil {
		t.Fatal(err)
	}
	for reserved, listens := range map[bool]string{false: " listens", true: ""} {
		r := withRegistry(t, func(c *launcher.Config) { c.Privileges.ReserveLowPorts = reserved })
		r.addImage(t, "python", v1.Config{}, []entry{{"lib", "-> usr/lib", 0o777, 0}, {"lib64", "-> usr/lib64", 0o777, 0}})
		spec := func(id, user string, trust containerizer.Trust) containerizer.Spec {
			s := r.inImage(id, "python", user, trust, `/usr/bin/python3 -Sc 'import _socket as s; s.socket(s.AF_INET, s.SOCK_DGRAM, s.IPPROTO_ICMP); print("pings")'
				httpd -p 80 && echo listens`)
			s.LocalVolumes = []containerizer.LocalVolume{{HostPath: "/usr", Path: "/usr", ReadOnly: true}}
			return s
		}
		r.expect(spec("network-user", "nobody", asUser), "pings"+listens)
		r.expect(spec("network-root", "root", inNamespace), "pings"+listens)
		asked := spec("network-asked", "root", asRoot)
		asked.Labels = map[string]string{"user_namespace": "true"}
		r.expect(asked, "pings listens")
		r.expect(r.inImage("shared", "python", "root", inNamespace, "cat "+setting), strings.TrimSpace(string(machine)))
	}
}

func TestFilesAreUsableByTheImagesUser(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	file := filepath.Join(r.folder, "fetched")
	if err := os.WriteFile(file, []byte("fetched\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, trust := range []containerizer.Trust{asUser, asRoot, inNamespace} {
		s := r.inImage(fmt.Sprint("app", trust), "plain", "app", trust, "echo more >>fetched; touch /shared/x /memory/x && cat fetched /secret; stat -c %u . fetched")
		s.URIs = []containerizer.URI{{Value: file}}
		s.LocalVolumes = []containerizer.LocalVolume{
			{Secret: []byte("secret\n"), Path: "/secret"}, {SandboxPath: "shared", Path: "/shared"}, {Memory: []string{"size=1m"}, Path: "/memory"},
		}
		r.expect(s, "fetched more secret 4321 4321")
	}
	for _, trust := range []containerizer.Trust{asRoot, inNamespace} {
		s := r.inImage(fmt.Sprint("drops", trust), "plain", "", trust, `su app -c 'touch $MESOS_SANDBOX/own && cat fetched && echo again >/dev/stdout'`)
		s.URIs = []containerizer.URI{{Value: file}}
		r.expect(s, "fetched again")
	}
}

func TestSessionsAndChecksHaveTheImagesUser(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "app", v1.Config{User: "app"})
	r.launch(r.group("group"))
	for id, trust := range map[string]containerizer.Trust{"root": asRoot, "confined": inNamespace, "nested-root": asRoot, "nested-confined": inNamespace} {
		const show = showUser + "; awk '{print $2}' /proc/self/uid_map; readlink /proc/self/ns/user | cmp - users"
		s := r.inImage(id, "app", "", trust, "/bin/su root -c 'echo late:x:77:78::/late:/bin/sh >>/etc/passwd'; readlink /proc/self/ns/user >users; chmod 755 .; echo ready; exec sleep 1000")
		s.Probes = []containerizer.Probe{{Kind: containerizer.ProbeCommand, Command: containerizer.Command{Shell: true, Value: `test $(id -u)$HOME = 4321/home/app && readlink /proc/self/ns/user | cmp - users`}}}
		if strings.HasPrefix(id, "nested") {
			s.Parent = "group"
		}
		r.launch(s)
		r.awaitOutput(id, "ready")
		r.restart()
		first := map[containerizer.Trust]int{inNamespace: firstID}[trust]
		for i, c := range [][2]string{
			{"", "4321 4321 groups 4321 5000 /home/app"}, {"root", "0 0 groups 0 10 /root"}, {"late", "77 78 groups 78 /late"}, {"5:6", "5 6 groups 6 /"},
		} {
			session := debug(id, fmt.Sprint(id, i), show)
			session.User = c[0]
			if got, wanted := r.exec(session), fmt.Sprintf("%s\n%d\n", c[1], first); got != wanted {
				t.Errorf("%s as %q: got %q, want %q", id, c[0], got, wanted)
			}
		}
		r.c.Probe(t.Context(), id, containerizer.Probe{Kind: containerizer.ProbeCommand})
		if e := want[containerizer.Probed](r, id); e.Status != 0 || e.Message != "" {
			t.Errorf("%s: %+v", id, e)
		}
	}
}

func TestHomeWithoutAnImage(t *testing.T) {
	t.Parallel()
	root, err := user.Lookup("root")
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	const show = `test -w "$HOME" && echo $HOME`
	homeless, own := r.shell("homeless", show), r.shell("own", "echo $HOME")
	homeless.User, own.Command.Environment = "nobody", []containerizer.Variable{{Name: "HOME", Value: "/own"}}
	r.expect(r.shell("root", show), root.HomeDir)
	r.expect(homeless, homeless.Sandbox)
	r.expect(own, "/own")
}

// A team's task can't use group-add to join one of the machine's groups.
func TestGroupAdd(t *testing.T) {
	t.Parallel()
	r := withRegistry(t)
	r.addImage(t, "plain", v1.Config{})
	path := r.hostFolder("host") // the root group can read the file "private" in this folder
	for id, tt := range map[string]struct {
		user         string
		trust        containerizer.Trust
		groups, want string
	}{
		"admin":     {"4321:other", containerizer.AsRoot, "0 998", "0 998 5001 private"},
		"namespace": {"4321:4321", inNamespace, "0 other", "0 4321 5001"},
		"team":      {"nobody", containerizer.AsUser, "0 998", "65534"},
		"unknown":   {"root", inNamespace, "docker", "failed: group-add"},
		"too-high":  {"root", inNamespace, "70000", "failed: group ID 70000"},
	} {
		s := r.inImage(id, "plain", tt.user, tt.trust, `id -G | tr ' ' '\n' | sort -n; cat /v/private`)
		s.Image.Groups, s.LocalVolumes = strings.Fields(tt.groups), []containerizer.LocalVolume{{HostPath: path, Path: "/v"}}
		r.expect(s, tt.want)
	}
}
