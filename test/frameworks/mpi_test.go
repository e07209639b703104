//go:build linux

package frameworks

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// oneMachine makes MPI work between agents that share a machine, which may have few CPUs and no network.
const oneMachine = "-e OMPI_MCA_btl=self,vader,tcp -e OMPI_MCA_pml=ob1 -e OMPI_MCA_btl_tcp_if_include=lo -e OMPI_MCA_oob_tcp_if_include=lo " +
	"-e OMPI_MCA_mpi_yield_when_idle=1 -e UCX_TLS=self,tcp -e UCX_NET_DEVICES=lo"

// mpirun is for scripts. It runs as a member of a team.
const mpirun = "mezzo mpirun --role eng/web --user nobody " + oneMachine

func TestMpirun(t *testing.T) {
	t.Parallel()
	site := guarded(t)
	site.Agents, site.Resources = 3, "cpus:6;mem:4096"
	c, dir := cluster.Start(t, site), t.TempDir()
	must(t, os.Chmod(filepath.Dir(c.Dir), 0o755)) // so that the team's user can use the path of its sandbox
	login := func(who cluster.Login) []string {
		return []string{"MEZZO_PRINCIPAL=" + who.Principal, "MEZZO_SECRET_FILE=" + cluster.Write(t, dir, who.Principal, who.Secret)}
	}
	t.Run("tutorial", func(t *testing.T) {
		c.FollowTutorial(t, "mpi.md", []string{"Run a program"}, append(login(operator), `BASH_FUNC_mezzo%%=() { command mezzo "$1" `+oneMachine+` "${@:2}"; }`)...)
	})
	for mpi, end := range map[string]string{
		"openmpi": "wait $!",
		"mpich":   "until [ $(grep -c ' of 5: ' out) = 5 ]; do kill -0 $!; sleep 0.1; done; kill $!; wait $! || [ $? = 130 ]",
	} {
		t.Run(mpi, func(t *testing.T) {
			run := mpirun + " --mpiexec mpiexec." + mpi
			out := c.Script(t, dir, `mpicc.`+mpi+` "$MEZZO/test/frameworks/testdata/ranks.c"; : >out
				`+run+` -n 5 --per-agent 2 --stdin -- ./a.out "it's : \$x" <<<42 >out & `+end+"; cat out", login(webTeam)...)
			for rank := range 5 {
				if !regexp.MustCompile(fmt.Sprintf(`%d of 5: 42 it's : \$x in .*/mpi-\w+\.%d/`, rank, rank/2)).MatchString(out) {
					t.Errorf("rank %d is missing or misplaced:\n%s", rank, out)
				}
			}
			if out := c.Script(t, dir, run+` -n 2 --per-agent 1 -- sh -c '[ ${PMI_RANK:-$PMIX_RANK} = 0 ] && cat || exit 7' >&2 || echo $?`, login(webTeam)...); out != "7\n" {
				t.Errorf("exit code %q, want 7", out)
			}
		})
	}
	t.Run("MPICH's mpiexec, which tells strangers its environment, has no secrets", func(t *testing.T) {
		const look = `echo rank $TOKEN; for p in /proc/[0-9]*; do grep -qs ^mpiexec $p/comm && tr "\0" "\n" <$p/environ; done; true`
		out := c.Script(t, dir, mpirun+" --mpiexec mpiexec.mpich -n 2 --per-agent 1 -e MPIEXEC_TIMEOUT=1000 --secret TOKEN="+
			cluster.Write(t, dir, "token", "hidden")+" -- sh -c '"+look+"'", login(webTeam)...)
		if strings.Count(out, "rank hidden") != 2 || !strings.Contains(out, "MPIEXEC_TIMEOUT=1000") || strings.Contains(out, "TOKEN=") {
			t.Error(out)
		}
	})
	t.Run("control sequences", func(t *testing.T) {
		secret := cluster.Write(t, dir, "secret", webTeam.Secret)
		args := append(strings.Fields(mpirun)[1:], "--principal", webTeam.Principal, "--secret-file", secret, "-n", "1", "--", "printf", `\033]52;c;cm0=\a`)
		cluster.InTerminal(t, c.Cmd(t, args...)).Expect(`\x1b]52;c;cm0=\a`)
	})
	t.Run("strangers", func(t *testing.T) { knock(t, c, login(webTeam)) })
	t.Run("failures", func(t *testing.T) {
		for arguments, says := range map[string]string{
			"-- true":                     "as in -n 16.*exit 2",
			"-n 19 -- true":               "room for only 18 of 19 ranks.*exit 125",
			"-n 1 --same rack -- true":    "same rack have room for only 0 of 1 ranks.*exit 125",
			"-n 1 --cpus 7 -- true":       "no agent has 7 CPUs.*exit 125",
			"-n 7 --mpiexec nope -- true": "nope is missing on the agent.*exit 125",
			"-n 7 --user root -- true":    "only administrators as root.*exit 125",
		} {
			if out := c.Script(t, dir, mpirun+" "+arguments+" 2>&1 || echo exit $?", login(webTeam)...); !regexp.MustCompile("(?s)" + says).MatchString(out) {
				t.Errorf("%s: %s", arguments, out)
			}
		}
	})
	t.Run("restarts and a lost node", func(t *testing.T) { survive(t, c, dir, login(webTeam)) })
	cluster.Eventually(t, "no task is left", func() error {
		if r := c.Mezzo("ps"); r.Status != 0 || strings.Contains(r.Stdout, "mpi-") {
			return errors.New(r.String())
		}
		return nil
	})
}

// listPorts is an MPI program that prints the container's listening TCP ports and keeps running.
const listPorts = `ls -l /proc/[0-9]*/fd 2>/dev/null | sed -n "s/.*socket:.\([0-9]*\).$/ \1 /p" >sockets
	grep -hFf sockets /proc/net/tcp* | sed -nE "s/^ *[0-9]+: \w+:(\w+) \w+:0000 0A .*/port \1/p"; echo listed; exec sleep 1000`

// knock connects to the ports of running jobs, as another user of their machine could.
func knock(t *testing.T, c *cluster.Cluster, login []string) {
	t.Helper()
	for flags, open := range map[string]bool{"mpiexec.openmpi": false, "mpiexec.mpich": false, "mpiexec.openmpi --insecure-ports": true} {
		dir := t.TempDir()
		c.Script(t, dir, mpirun+" --mpiexec "+flags+" -n 2 --per-agent 1 -- sh -c '"+listPorts+"' >log 2>&1 & echo $! >pid", login...)
		ports := regexp.MustCompile(`port (\w{4})`).FindAllSubmatch(awaitLog(t, dir, "listed", 2), -1)
		if len(ports) == 0 {
			t.Errorf("%s: the job has no ports", flags)
		}
		if open {
			ports = ports[:1] // the job may not survive it
		}
		patience := map[bool]time.Duration{false: 300 * time.Millisecond, true: time.Minute}[open] // the kernel doesn't answer strangers at all
		var knocking sync.WaitGroup
		for _, found := range ports {
			knocking.Go(func() {
				port, _ := strconv.ParseUint(string(found[1]), 16, 16)
				conn, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", port), patience)
				if err == nil {
					_ = conn.Close()
				}
				if (err == nil) != open {
					t.Errorf("%s: connect to port %d: %v", flags, port, err)
				}
			})
		}
		knocking.Wait()
		c.Script(t, dir, "kill $(cat pid) || true")
	}
}

// awaitLog waits until the file named log in a folder contains a text n times, and returns its contents.
func awaitLog(t *testing.T, dir, text string, n int) (out []byte) {
	t.Helper()
	cluster.Eventually(t, "the output has "+text, func() error {
		if out, _ = os.ReadFile(filepath.Join(dir, "log")); bytes.Count(out, []byte(text)) < n {
			return errors.New(string(out))
		}
		return nil
	})
	return out
}

func survive(t *testing.T, c *cluster.Cluster, dir string, login []string) {
	t.Helper()
	const second = "$(grep -om1 'mpi-[0-9a-f]*[.]1' log)"
	c.Script(t, dir, "("+mpirun+` -n 2 --per-agent 1 -- sh -c 'echo started; until [ -e go ]; do sleep 0.1; done; echo survived; exec sleep 1000' ||
		echo job failed) >log 2>&1 &`, login...)
	awaitLog(t, dir, "started", 2)
	for _, a := range c.Agents {
		a.Kill()
	}
	c.Master.Kill()
	c.Master.Start()
	for _, a := range c.Agents {
		a.Start()
	}
	c.Wait()
	c.Script(t, dir, "until mezzo exec "+second+" -- touch go; do sleep 0.1; done", login...)
	awaitLog(t, dir, "survived", 1)
	c.Script(t, dir, "mezzo kill --grace 0s "+second, login...)
	awaitLog(t, dir, "job failed", 1)
}
