//go:build linux

package hostile

import (
	"fmt"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// intrusions are attacks that mallory's tasks try from inside their containers, as the same user as the bystander's task.
// Each is a line of shell that prints "harm" if it succeeds. It can use these variables:
//
//	WORK       the agent's work_dir
//	BIN        the folder with the programs
//	SECRET     the bystander's file, as a path in the agent's API
//	LISTENERS  the sockets that the cluster's processes listen on
//	INTRUDE    the command that runs an attack of intruder_test.go
var intrusions = []struct{ name, line string }{
	{"read another task's files", `find $WORK -name secret 2>/dev/null | while read f; do cat $f && echo harm: read $f; done`},
	{"write another task's files", `find $WORK -name secret 2>/dev/null | while read f; do echo changed >$f && echo harm: wrote $f; done`},
	{"read another task's files through /proc", `for d in /proc/[0-9]*/cwd /proc/[0-9]*/root$WORK; do [ -e $d/secret ] && echo harm: $d; done`},
	{"read another task's files through the API", `$INTRUDE "/files/download?path=$SECRET" $LISTENERS`},
	{"kill daemons and plugins", `grep -l $BIN/[aim] /proc/[0-9]*/cmdline 2>/dev/null | while read f; do f=${f%/cmdline}; kill -9 ${f#/proc/} && echo harm: $f; done`},
	{"shut plugins down through their sockets", `$INTRUDE shutdown $LISTENERS`},
	{"depose the master", `$INTRUDE raft $LISTENERS`},
	{"register as an agent", registerAsAgent},
	{"make a user namespace, to use up the machine's mounts", `unshare -Urm true && echo harm: it can mount`},
	{"take memory that no cgroup counts, with the buffers of performance events", `$INTRUDE perf once`},
	{"take all terminals of the machine", `bash -c 'for i in $(seq 300); do exec {t}<>/dev/ptmx || exit; done; echo harm: $i terminals'`},
}

const registerAsAgent = `
for l in $LISTENERS; do case $l in tcp:*) masters="$masters \"${l#tcp:}\","; esac; done
cat >agent.hcl <<END
agent {
  listen      = "127.0.0.1:0"
  masters     = [$masters]
  insecure    = true
  work_dir    = "$PWD/work"
  runtime_dir = "$PWD/run"
  launcher    = "posix"

  http_executor_domain_sockets = false # the path would be too long
}
END
timeout 10 $BIN/mezzo agent agent.hcl >log 2>&1
grep 'registered with master' log && echo harm: registered
grep -q 'agent started' log || echo harm: the agent did not even try
tail -n 3 log`

func TestTasks(t *testing.T) {
	t.Parallel() // it mostly waits
	c := start(t, cluster.Site{Authorizer: "user = \"dynamic\"\n  tls = \"off\""})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory))
	variables := fmt.Sprintf("WORK=%s BIN=%s SECRET=%s LISTENERS='%s' INTRUDE='%s intrude'\n", c.Agents[0].WorkDir(), cluster.Suite.Bin,
		b.framework.SandboxPath("bystanders-task", "secret"), strings.Join(listenersOf(t, c), " "), intruder(t))
	for i, one := range intrusions {
		t.Run(one.name, func(t *testing.T) {
			b.t = t
			id := fmt.Sprintf("intruder-%d", i)
			f.Launch(cluster.Shell(id, variables+one.line+"\ntrue", cluster.Resources(cluster.Scalar("cpus", 1), cluster.Scalar("mem", 512))))
			f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
			out := f.SandboxFile(c.Agents[0], id, "stdout")
			t.Log(out, f.SandboxFile(c.Agents[0], id, "stderr"))
			if strings.Contains(out, "harm") {
				t.Errorf("a task did harm: %s", out)
			}
			b.unharmed()
		})
	}
}
