//go:build linux

package pools

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

// rayPrelude sets up team "red" to use Ray from outside the cluster. Each task of hold.py adds its worker's ID to the file
// gate/NAME, and then waits for gate/NAME.open to exist. That lets the test script decide how long a worker is busy.
const rayPrelude = `
red() { as red-dev "$@"; }
export RAY_AUTH_MODE=token RAY_AUTH_TOKEN=$(cat /proc/sys/kernel/random/uuid) HOME=$PWD
echo $RAY_AUTH_TOKEN | red job secret set ray-token
own_user red
mkdir -m 777 gate app
cat >app/hold.py <<'END'
import os, pathlib, sys, time
import ray

@ray.remote
def hold(name):
    with open(f"/mnt/tmp/gate/{name}", "a") as f:
        print(os.environ["RAY_CLOUD_INSTANCE_ID"], file=f)
    while not pathlib.Path(f"/mnt/tmp/gate/{name}.open").exists():
        time.sleep(0.2)
    return name.upper()

print("result", *ray.get([hold.remote(name) for name in sys.argv[1:]]))
for node in ray.nodes():
    r = node["Resources"]
    print("node", r.get("CPU", 0), "CPUs", round((r["memory"] + r["object_store_memory"]) / 2**20), "MB") if r else None
END

install_ray() {
	settings=(--set image=none --set mem=1024 --set head_mem=3000 --set private=false "$@")
	red install ray --yes "${settings[@]}"
	find_head
}
find_head() {
	eventually "red job status ray/ | grep '1 of 1 ready.*dashboard='"
	export RAY_API_SERVER_ADDRESS=http://$(red job status ray/ | sed -n 's/.*dashboard=//p')
}
# submit ID PROGRAM ARGUMENTS runs a Ray job in the background, with its output in the file log-ID. finish ID waits for it.
declare -A submitted
submit() { ray job submit --submission-id $1 --working-dir app -- python3 "${@:2}" >log-$1 2>&1 & submitted[$1]=$!; }
finish() { eventually "! kill -0 ${submitted[$1]}"; wait ${submitted[$1]}; cat log-$1; }
# workers CONDITION needs a condition in Python to hold for w, the list of workers.
workers() {
	python_as red-dev -c "
from mezzo_framework.jobs import Client
from mezzo_framework.workers import Workers
w = Workers(Client(), 'ray/worker').list()
assert $1, w"
}
no_raylets() { lacks '^raylet$' ps -e -o comm=; }
# kill_raylet ID kills the raylet of a worker, or of the head.
kill_raylet() {
	local pid
	for pid in $(pgrep -x raylet); do ! grep -qzx RAY_CLOUD_INSTANCE_ID=$1 /proc/$pid/environ || kill -KILL $pid; done
}
explain() { grep -h "Check failed" log-*; red job status ray/; red logs --both -n 15 ray/head; workers False; }
`

// A client can submit a Ray job through the master, even if it can't connect to Ray directly.
func TestRayThroughMaster(t *testing.T) {
	runPool(t, t.TempDir(), "", rayPrelude+`
		red install ray --yes --set image=none --set mem=1024 --set head_mem=3000
		red job status ray/ | grep 'dashboard=8265$'
		iptables -A OUTPUT -p tcp -m multiport ! --dports 5050,5055 -d 10.7.0.0/24 -j DROP
		red forward ray/head dashboard >log-forward 2>&1 &
		eventually 'grep Forwarding log-forward'
		export RAY_API_SERVER_ADDRESS=http://127.0.0.1:8265
		ray job submit --working-dir app -- ls`,
		`^hold.py$`)
}

// Ray grows from no workers and shrinks to none, and survives the loss of a worker and of the job scheduler. A job's
// output says why workers don't start.
func TestRay(t *testing.T) {
	runPool(t, t.TempDir(), "--resources cpus:4", rayPrelude+`
		nft -f - <<-END
		table ip outside {
			chain in {
				type filter hook prerouting priority 0
				ip daddr != 10.7.0.0/24 counter
			}
		}
		END
		install_ray --set max_workers=2 --set idle_timeout=5
		workers 'not w'
		RAY_AUTH_TOKEN=wrong refused 'Authentication|Forbidden' ray job list >/dev/null

		submit first hold.py a b
		eventually '[ -s gate/a -a -s gate/b ]'
		workers 'len(w) == 2 and not any(x.idle for x in w)'
		restart jobs 1
		kill_raylet $(cat gate/a)
		eventually '[ $(sort -u gate/a | wc -l) = 2 ]'
		touch gate/{a,b}.open
		finish first
		echo "b ran $(wc -l <gate/b) time"
		eventually "workers 'not w'"

		as admin quota set red --limit cpus:1 >/dev/null
		submit second hold.py c
		eventually 'grep "Mezzo.*limit" log-second'
		red logs ray/head | grep 'Mezzo.*limit' | sed 's/^/head: /'
		ray job stop second >/dev/null
		eventually "workers 'not w'"

		red install ray --show | sed '/^job "ray.worker"/,$s/local.image/"missing"/' >broken.hcl
		as admin quota set red --limit cpus:none >/dev/null
		red job run broken.hcl "${settings[@]}" >/dev/null
		submit third hold.py d
		eventually 'grep "Mezzo.*(ended).*missing" log-third'
		nft list table ip outside`,
		`^result A B$`, `^node 1.0 CPUs 1024 MB$`, `^node 0 CPUs 3000 MB$`, `Job 'first' succeeded`, `^b ran 1 time$`,
		`^head: .*Mezzo`, `counter packets 0 `)
}

// Workers run on CPUs borrowed from another team. When that team needs them back, the idle worker is stopped first, and
// the busy worker gets to finish its task.
func TestRayBorrows(t *testing.T) {
	runPool(t, t.TempDir(), "--resources cpus:2", rayPrelude+`
		as admin quota set blue --guarantee cpus:3 --lend cpus:3 --notice 1m >/dev/null
		blue_needs() {
			printf 'job "own" {\n count = %s\n task {\n cpus = 1\n command = "sleep 1000"\n }\n}' $1 | as blue-dev job run "${@:2}" -
		}
		install_ray --set max_workers=2 --set idle_timeout=1000 --set drain_timeout=100
		submit job hold.py a b
		eventually '[ -s gate/a -a -s gate/b ]'
		workers 'len(w) == 2 and all(x.borrowing for x in w)'
		touch gate/a.open
		eventually "workers '[x.id for x in w if x.idle] == [\"$(cat gate/a)\"]'"
		blue_needs 2
		workers "[x.id for x in w if x.state == 'running'] == ['$(cat gate/b)']"

		blue_needs 3 --detach
		eventually "workers 'any(x.state == \"stopping\" for x in w)'"
		sleep 5
		workers "[x.id for x in w if x.state == 'stopping'] == ['$(cat gate/b)']"
		touch gate/b.open
		finish job
		echo "b ran $(wc -l <gate/b) time"
		blue_needs 3
		eventually "workers 'not w'"
		ray list nodes --detail | grep state_message`,
		`^result A B$`, `^b ran 1 time$`, `state_message: .*SIGTERM; draining`)
}

// If a driver has asked for resources, Ray's autoscaler keeps the worker that runs, and withdraws the one that waits for room.
func TestRayKeepsRunningWorker(t *testing.T) {
	t.Parallel()
	python := filepath.Join(installed(t, "pools"), "bin/python3")
	cmd := exec.CommandContext(t.Context(), python, "-B", "testdata/pools/ray_plan.py")
	cmd.Env = append(cmd.Environ(), "PYTHONPATH=../../sdk/python")
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "gives up waiting\n") {
		t.Errorf("want only the waiting worker given up, got %s (%v)", out, err)
	}
}

// Ray tasks can use a worker's GPU. When Ray's head node restarts, it stops the old workers. Stopping the head stops all workers too.
func TestRayGPUsAndHead(t *testing.T) {
	driver := nvml.Install(t, nvml.GPU{UUID: "GPU-aaaa"}, nvml.GPU{UUID: "GPU-bbbb", Minor: 1})
	shared := t.TempDir()
	plugin := filepath.Join(cluster.Suite.Bin, "isolator-gpu")
	if out, err := exec.CommandContext(t.Context(), "cp", plugin, shared).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	runPool(t, shared, "--resources cpus:4", fmt.Sprintf("driver=%q", driver.Root)+rayPrelude+`
		cp shared/isolator-gpu /run/bin
		printf 'plugin "isolator" "gpu" {\n config { driver_root = "%s" }\n}\n' $driver | on 2 tee -a $dir/agent.hcl >/dev/null
		on 2 mezzo plugin lock $dir/agent.hcl >/dev/null
		restart agent 2
		printf 'team "red" {\n members = ["red-dev"]\n users = ["daemon"]\n gpus = true\n}' >teams.hcl
		as admin team apply --yes teams.hcl >/dev/null
		cat >app/gpu.py <<-'END'
		import os, ray
		look = lambda: (ray.get_gpu_ids(), os.environ["NVIDIA_VISIBLE_DEVICES"], os.environ["CUDA_VISIBLE_DEVICES"])
		print("task has", *ray.get(ray.remote(num_gpus=1)(look).remote()), "of", ray.cluster_resources()["GPU"])
		END
		install_ray --set gpus=1 --set idle_timeout=1000 --set drain_timeout=5
		submit gpu gpu.py
		finish gpu

		workers 'len(w) == 1'
		kill_raylet head
		eventually "workers 'not w'"
		find_head
		submit again hold.py a
		eventually '[ -s gate/a ]'
		red job stop ray/head
		eventually no_raylets
		eventually "workers 'all(x.state == \"ended\" for x in w)'"`,
		`^task has \[.?0.?\] GPU-\w+ 0 of 1.0$`)
}
