//go:build linux

package e2e

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// watchToken runs ls on the file that $TOKEN names, and then prints the claims of each new token in it. It never prints a whole token.
// It prints "torn" if it reads a partial token, which it detects because a complete ES256 signature has 86 characters.
const watchToken = `cd /; ls -ln "$TOKEN"; while :; do
	read -r token <"$TOKEN"; signature=${token##*.}; [ ${#signature} = 86 ] || echo torn
	[ "$token" = "$last" ] || { last=$token; token=${token#*.}; echo "${token%.*}"; }
	sleep 0.1
done`

// tokenAt gives a task an identity token for the audience "db" in the file at path. It sets $TOKEN to the variable argument.
func tokenAt(path, variable string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		secretFile(path, storedSecret(secret.IdentityName, "db"))(t)
		t.Command.Environment = &mesos.Environment{Variables: []*mesos.Environment_Variable{{Name: new("TOKEN"), Value: &variable}}}
	}
}

// tokenWatchers is a set of tasks that each run the watchToken script.
type tokenWatchers struct {
	t     *testing.T
	agent *cluster.Agent
	f     *cluster.Framework
	// owners has the ID of each task's user, by the task's ID.
	owners map[string]string
}

// startTokenWatchers starts a task in each kind of container.
func startTokenWatchers(t *testing.T, c *cluster.Cluster) tokenWatchers {
	t.Helper()
	image := serveRegistry(t, nil) + "/team/app:1"
	push(t, image, busybox(t, v1.Config{Env: []string{"PATH=/bin"}}, file{name: "etc/passwd", content: "app:x:4321:4321::/:/bin/sh\n", mode: 0o644}))
	w := tokenWatchers{t, c.Agents[0], cluster.Subscribe(t, c), map[string]string{"plain": "0", "image": "4321", "users": "4321", "runc": "4321", "member": "0"}}
	inSandbox, inRoot := tokenAt("id/token", "$MESOS_SANDBOX/id/token"), tokenAt("/run/token", "/run/token")
	w.f.Run(cluster.Shell("plain", watchToken, inSandbox))
	w.owners["nobody"] = "65534"
	w.f.Run(cluster.Shell("nobody", watchToken, inSandbox, cluster.User("nobody")))
	w.f.Run(cluster.Shell("image", watchToken, inImage(image), inSandbox, cluster.User("app")))
	w.f.Run(cluster.Shell("users", watchToken, inImage(image), inRoot, cluster.User("app"), userNamespace("true")))
	w.f.Run(cluster.Shell("runc", watchToken, inImage(image), inSandbox, cluster.User("app"), byRuntime("runc")))
	w.f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("member", watchToken, inSandbox))
	w.f.Await("member", mesos.TaskState_TASK_RUNNING)
	return w
}

// output returns the lines that a task has printed.
func (w tokenWatchers) output(id string) []string {
	executor, path := id, "stdout"
	if id == "member" {
		executor, path = "pod", "tasks/member/stdout"
	}
	return strings.Split(w.f.SandboxFile(w.agent, executor, path), "\n")
}

// renewed waits until each task has seen two more tokens. One isn't enough, because it may have been issued before this call.
func (w tokenWatchers) renewed(when string) {
	w.t.Helper()
	before := map[string]int{}
	for id := range w.owners {
		before[id] = max(len(w.output(id)), 3)
	}
	for id, n := range before {
		cluster.Eventually(w.t, id+" gets new tokens "+when, func() error {
			if lines := w.output(id); len(lines) < n+2 {
				return fmt.Errorf("it prints %q", lines)
			}
			return nil
		})
	}
}

// checkOutput checks that only the task's user can read each token file, and that no task has seen a partial token or another task's token.
func (w tokenWatchers) checkOutput() {
	for id, owner := range w.owners {
		lines := w.output(id)
		if listed := strings.Fields(lines[0]); len(listed) < 3 || !strings.HasPrefix(listed[0], "-r--------") || listed[2] != owner {
			w.t.Errorf("the file of %s is %q", id, lines[0])
		}
		for _, line := range lines[1 : len(lines)-1] {
			var claims struct{ Task, Aud string }
			payload, _ := base64.RawURLEncoding.DecodeString(line)
			if err := json.Unmarshal(payload, &claims); err != nil || claims.Task != id || claims.Aud != "db" {
				w.t.Errorf("%s has read %q, which is %s (%v)", id, line, payload, err)
			}
		}
	}
}

// In every kind of container, a token is renewed in place, even after the agent or the master is killed. The token doesn't leak.
func TestTokensAreRenewed(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Master: `identity_token_lifetime = "8s"`, Agent: "private_files = true", Isolators: withRuntimes(t, nil)})
	w := startTokenWatchers(t, c)
	w.renewed("at first")

	w.agent.Kill()
	c.Restart(w.agent)
	w.renewed("from the next agent")

	token := c.Mezzo("exec", "plain", "--", "sh", "-c", `cat "$TOKEN"`)
	header, _, found := strings.Cut(token.Stdout, ".") // all of the cluster's tokens have the same header
	if !found {
		t.Fatalf("a session can't read the token: %s", token)
	}
	if shown := w.f.SandboxFile(w.agent, "plain", "id/token"); shown != "" {
		t.Errorf("/files shows %d bytes of the token", len(shown))
	}

	c.Master.Kill()
	cluster.Eventually(t, "the agent misses the master", func() error {
		if !strings.Contains(w.agent.Output(), "identity token not renewed") {
			return errNotYet("its log doesn't say so")
		}
		return nil
	})
	c.Master.Start()
	c.Wait()
	w.renewed("from the next master")
	w.checkOutput()
	checkHidden(t, c, header)
}

// If a task can't get its token, the launch error says why.
func TestTokenRefusals(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{})
	cluster.Write(t, c.Site.Policies, "site.rego", `package mezzo.authz
		deny contains "the payroll is not for you" if {
			input.action == "issue_identity"
			input.object.audience == "payroll"
		}`)
	c.Start()
	mustSay(t, c.Mezzo("run", "--identity", "TOKEN=https://example.org/db", "--", `cd /; test -s "$TOKEN" && test "$TOKEN" = $MESOS_SANDBOX/identity/https-example.org-db.jwt`), 0)
	mustSay(t, c.Mezzo("run", "--identity", "payroll", "--", "true"), 125, `the audience "payroll"`, "the payroll is not for you")

	f := cluster.Subscribe(t, c)
	endsSaying(t, f, cluster.Shell("variable", "true", secretVariable("TOKEN", storedSecret(secret.IdentityName, "db"))), "FAILED", "can only be a volume")
	endsSaying(t, f, cluster.Shell("empty", "true", secretFile("token", storedSecret(secret.IdentityName, ""))), "FAILED", "the audience is empty")

	f.Run(cluster.Sleeper("parent"))
	const asks = `"command":{"value":"true"},"container":{"type":"MESOS","volumes":[{"mode":"RO","container_path":"token",` +
		`"source":{"type":"SECRET","secret":{"type":"REFERENCE","reference":{"name":"mezzo:identity","key":"db"}}}}]}`
	reply, err := cluster.AgentAPI{T: t, Address: c.Agents[0].Address}.Try(cluster.ContainerCall("LAUNCH_NESTED_CONTAINER", f.ContainerOf("parent")+".in", asks))
	if err != nil || reply.Status == http.StatusOK || !strings.Contains(reply.Body, "only tasks and executors have identity tokens") {
		t.Errorf("a client's container asks for a token: %d %s (%v)", reply.Status, reply.Body, err)
	}
}
