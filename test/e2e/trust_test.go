//go:build linux

package e2e

import (
	"net/http"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// printIdentity prints the user's ID, and the ID that root maps to on the machine. The second is 0 outside a user namespace.
const printIdentity = `set -- $(cat /proc/self/uid_map); echo $(id -u) $2`

// The UIDs on the machine that a container's root maps to, as printIdentity prints them. The first is for the web team,
// and the second is for tasks without a principal.
const inNamespace, inSharedRange = " 2116485120\n", " 1879048192\n"

// machineOnly is a policy that doesn't know about user namespaces. Everyone except the operator must run tasks as the user nobody.
const machineOnly = `package mezzo.authz
default allow := true
deny contains "only nobody" if {
	input.action == "run_task"
	input.subject.principal != "operator"
	input.object.user != "nobody"
}`

// imageOfApp returns an image whose USER is "app". Its /etc/passwd gives the user "nobody" UID 0.
func imageOfApp(t *testing.T) string {
	t.Helper()
	return push(t, serveRegistry(t, nil)+"/app:1", busybox(t, v1.Config{Env: []string{"PATH=/bin"}, User: "app"},
		file{name: "etc/passwd", content: "root:x:0:0::/:\napp:x:4321:4321::/:\nnobody:x:0:0::/:\n", mode: 0o644}))
}

func imageUser(value string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		t.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new("image_user"), Value: &value}}}
	}
}

// mustRunAs runs printIdentity.
func mustRunAs(t *testing.T, c *cluster.Cluster, f *cluster.Framework, id, want string, changes ...cluster.Change) {
	t.Helper()
	if got := f.Output(c.Agents[0], id, printIdentity, changes...); got != want {
		t.Errorf("%s prints %q, want %q", id, got, want)
	}
}

func mustBeRefused(t *testing.T, f *cluster.Framework, id, want string, changes ...cluster.Change) {
	t.Helper()
	f.Launch(cluster.Shell(id, "true", changes...))
	if s := f.End(id, "ERROR"); !strings.Contains(s.GetMessage(), want) {
		t.Errorf("%s: got %q, want %q", id, s.GetMessage(), want)
	}
}

func TestPolicyDecidesWhoAnImageMayBe(t *testing.T) {
	t.Parallel()
	image, c := imageOfApp(t), cluster.Start(t, guarded(t))
	docker, plain := asDocker(image, false), inImage(image)

	admin := cluster.Subscribe(t, c, as(operator, "ops"))
	mustRunAs(t, c, admin, "admin", "4321 0\n", docker)
	mustRunAs(t, c, admin, "admin-number", "77 0\n", docker, cluster.User("77:78"))
	mustRunAs(t, c, admin, "admin-mesos", "65534 0\n", plain)
	admin.Teardown()

	team := cluster.Subscribe(t, c, as(webTeam, "eng/web"))
	mustRunAs(t, c, team, "docker", "4321"+inNamespace, docker)
	mustRunAs(t, c, team, "label", "4321"+inNamespace, plain, imageUser("true"))
	mustRunAs(t, c, team, "root", "0"+inNamespace, docker, cluster.User("root"))
	mustRunAs(t, c, team, "zero", "0"+inNamespace, docker, cluster.User("0:0"))
	mustRunAs(t, c, team, "own-user", "65534 0\n", docker, cluster.User("nobody"))
	mustRunAs(t, c, team, "mesos", "65534 0\n", plain)
	mustRunAs(t, c, team, "off", "65534 0\n", docker, imageUser("false"))
	mustBeRefused(t, team, "mesos-root", "only as their own users", plain, cluster.User("root"))
	mustBeRefused(t, team, "no-image", "only as their own users", imageUser("true"), cluster.User("root"))
	mustBeRefused(t, team, "privileged", "privileged containers", docker, privileged)
	mustBeRefused(t, team, "typo", "must be true or false", docker, imageUser("yes"))

	team.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("grouped", printIdentity, plain, imageUser("true"), cluster.User("root")))
	team.End("grouped", "STARTING RUNNING FINISHED")
	if out := c.MezzoAs(webTeam, "logs", "grouped").Stdout; out != "0"+inNamespace {
		t.Errorf("the task of a group prints %q", out)
	}
}

// A team can exec into its container as any of the container's users, even after the agent restarts. It can't start a
// process outside the user namespace.
func TestTeamEntersItsUserNamespace(t *testing.T) {
	t.Parallel()
	image, c := imageOfApp(t), cluster.Start(t, guarded(t))
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(webTeam, "eng/web"))
	f.Run(cluster.Shell("app", "sleep 100000", asDocker(image, false)))
	container := f.ContainerOf("app")
	for range 2 {
		for user, want := range map[string]string{"": "4321", "root": "0", "77": "77"} {
			if r := c.MezzoAs(webTeam, "exec", "-i", "--user", user, "app", "--", "sh", "-c", printIdentity); r.Stdout != want+inNamespace {
				t.Errorf("as %q: %v", user, r)
			}
		}
		api := cluster.AgentAPI{T: t, Address: c.Address + "/agents/" + f.Latest("app").GetAgentId().GetValue(), Header: webTeam.Header()}
		api.Must(cluster.ContainerCall("LAUNCH_NESTED_CONTAINER", container+".out", cluster.Running("true")), http.StatusForbidden, "only administrators as root")
		api.Must(cluster.ContainerCall("LAUNCH_NESTED_CONTAINER", container+".out", `"command":{"value":"true","user":"nobody"}`), http.StatusBadRequest, "only sessions")
		a.Kill()
		c.Restart(a)
	}
}

// An entrypoint may set the setgid bit in a local volume, as PostgreSQL's does. That's safe because the volume is mounted nowhere else.
func TestTeamSetsBitsInLocalVolume(t *testing.T) {
	t.Parallel()
	site := guarded(t)
	site.Isolators = func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }
	image, c := imageOfApp(t), cluster.Start(t, site)
	f := cluster.Subscribe(t, c, as(webTeam, "eng/web"))
	withVolume := func(task *mesos.TaskInfo) {
		task.Container.Volumes = cluster.Shell("", "", withLocalVolume("web-data", "64MB")).GetContainer().GetVolumes()
	}
	const line = `busybox chmod 2775 "$MESOS_SANDBOX/data" || exit; ` + printIdentity
	if got := f.Output(c.Agents[0], "db", line, asDocker(image, false), withVolume); got != "4321"+inNamespace {
		t.Errorf("the task prints %q", got)
	}
}

// With a policy that doesn't allow user namespaces, a team's tasks keep their framework's user.
func TestNoNamespaceWithoutPolicy(t *testing.T) {
	t.Parallel()
	site := guarded(t)
	site.Policies = t.TempDir()
	cluster.Write(t, site.Policies, "authz.rego", machineOnly)
	docker, c := asDocker(imageOfApp(t), false), cluster.Start(t, site)
	f := cluster.Subscribe(t, c, as(webTeam, "eng/web"))
	mustRunAs(t, c, f, "unnamed", "65534 0\n", docker)
	for _, user := range []string{"root", "app", "0"} {
		mustBeRefused(t, f, "as-"+user, "only nobody", docker, cluster.User(user))
	}
}

// If a team may run as root but may not have NET_RAW, its tasks don't get NET_RAW, even though Docker grants it by default.
func TestDeniedCapabilityIsNoDefault(t *testing.T) {
	t.Parallel()
	policies := t.TempDir()
	cluster.Write(t, policies, "authz.rego", `package mezzo.authz
default allow := true
deny contains "no raw sockets" if "CAP_NET_RAW" in input.object.capabilities`)
	image, c := imageOfApp(t), cluster.Start(t, cluster.Site{Policies: policies})
	const netRaw = `set -- $(grep CapBnd /proc/self/status); echo $((0x$2 >> 13 & 1))`
	if out := cluster.Subscribe(t, c).Output(c.Agents[0], "root", netRaw, asDocker(image, false), cluster.User("root")); out != "0\n" {
		t.Errorf("NET_RAW is %q", out)
	}
}

// Either a master's setting or an agent's policy can prevent tasks from running as root outside a user namespace.
func TestRootOnlyInNamespace(t *testing.T) {
	t.Parallel()
	image := imageOfApp(t)
	t.Run("root_submissions", func(t *testing.T) {
		t.Parallel()
		c := cluster.Start(t, cluster.Site{Master: "root_submissions = false", NoAuthorizer: true})
		f := cluster.Subscribe(t, c, cluster.With(func(f *mesos.FrameworkInfo) { f.User = new("nobody") }))
		mustRunAs(t, c, f, "root", "0"+inSharedRange, asDocker(image, false), cluster.User("root"))
		mustBeRefused(t, f, "mesos", "root_submissions", inImage(image), cluster.User("root"))
	})
	t.Run("agent", func(t *testing.T) {
		t.Parallel()
		policies := t.TempDir()
		cluster.Write(t, policies, "authz.rego", `package mezzo.authz
default allow := true
deny contains "no root here" if {
	input.action == "run_task"
	input.object.user == "root"
	input.object.user_scope == "machine"
}`)
		c := cluster.Start(t, cluster.Site{NoAuthorizer: true, Isolators: func(c *cluster.Cluster) string {
			return c.Plugin("authorizer", "opa", "config {\n policies = \""+policies+"\"\n }")
		}})
		mustRunAs(t, c, cluster.Subscribe(t, c), "app", "4321"+inSharedRange, asDocker(image, false))
	})
}
