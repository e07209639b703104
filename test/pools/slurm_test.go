//go:build linux

package pools

import (
	"compress/gzip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// slurmPrelude defines shell helpers for a Slurm cluster that belongs to team "red". Each machine has two CPUs, which
// leaves room for three workers next to the head node (Slurm's controller).
const slurmPrelude = `
mkdir -m 777 work
red() { as red-dev "$@"; }
head=slurm/head volume=
s() { red exec $head -- "$@"; }
head -c 48 /dev/urandom | base64 | red job secret set slurm-munge-key
install_slurm() {
	red install slurm --yes --reset idle_timeout --set mem=512 --set max_workers=3 --set drain_timeout=10 $volume "$@" >installed
}
submit() { s sbatch --parsable "$@"; }
job_is() { eventually "s squeue -h -t all -j $1 -o %T | grep -x -e $2 -e FAILED" && grep -qx $2 attempt; }
nodes() { s sinfo -h -N -o %N | { grep node || true; }; }
no_workers() {
	eventually "red job status >jobs && lacks dispatch- sed /stopped/d jobs && lacks 'dispatch-.*RUNNING' red ps"
}
explain() { s squeue; s sinfo -N; s sinfo -R; red job status; red logs --stderr $head | tail -n 60; red logs --stderr ${head%head}worker | tail -n 60; tail work/*; }
`

// Slurm's commands work even when the cluster starts with no nodes and the team has no special rights. To use a shared
// folder, the team needs its own Unix user. A job that can't run reports why, and no workers start for it. Without a
// shared folder, a job's output can still be fetched after its node is gone.
func TestSlurm(t *testing.T) {
	runPool(t, t.TempDir(), "", slurmPrelude+`
		install_slurm --set idle_timeout=3
		s sinfo
		s srun sh -c 'echo "first on $SLURMD_NODENAME as $(id -un)"'
		s srun sh -c 'mktemp | grep ^/dev/shm/slurm/sandbox/tmp/'
		s sh -c 'touch ~/.bash_history'
		alone=$(submit --wrap 'echo no shared folder >~/note && cat ~/note')
		job_is $alone COMPLETED
		no_workers
		node=$(s sacct --completion --noheader --parsable2 --jobs $alone --format NodeList)
		echo "fetched: $(red logs --file slurm-$alone.out slurm/worker/dispatch-$node)"
		red cp slurm/worker/dispatch-$node:home/note note
		echo "copied: $(cat note)"

		install_slurm --set shared=/mnt/tmp/work --detach
		eventually "red logs --stderr --all slurm/head | grep 'the user nobody needs an image'"
		red job stop slurm/head
		own_user red
		volume='--set volume=own' # the first one belongs to nobody
		install_slurm --set idle_timeout=3 --set shared=/mnt/tmp/work
		refused 'CPU count per node' submit --cpus-per-task 2 --wrap true
		refused 'Memory specification' submit --mem 500 --wrap true
		refused 'More processors' submit --nodes 4 --wrap true
		held=$(submit --hold --wrap true)
		submit --dependency afterok:$held --wrap true
		sleep 3
		red job status >jobs
		lacks dispatch- sed /stopped/d jobs
		s scancel --me

		array=$(submit --array 1-9 --wrap 'sleep 2; echo $((SLURM_ARRAY_TASK_ID * SLURM_ARRAY_TASK_ID)) $SLURMD_NODENAME')
		sum=$(submit --dependency afterok:$array --wrap "awk '{ s += \$1 } END { print \"squares:\", s }' slurm-${array}_*.out")
		job_is $sum COMPLETED
		cat work/slurm-$sum.out
		echo "nodes of the array: $(cut -d ' ' -f 2 work/slurm-${array}_*.out | sort -u | wc -l)"
		wide=$(submit --nodes 3 --wrap 'srun printenv SLURMD_NODENAME')
		job_is $wide COMPLETED
		echo "nodes of the wide job: $(sort -u work/slurm-$wide.out | grep -c ^node)"
		no_workers
		lacks '^node' s sinfo -h -N -o %N

		install_slurm --set shared=/mnt/tmp/work
		s srun python3 -c 'print("fits:", len(b"x" * (300 << 20)) >> 20)'
		node=$(nodes)
		s getent hosts $node
		s sinfo -h -n $node -o 'size: %c CPU, %m MB'
		refused 'exceeded its memory of 384 MB' s srun python3 -c 'b"x" * (2000 << 20)'
		many=$(submit --wrap 'for n in 1 2 3 4; do python3 -c "import time; x = b\"x\" * (200 << 20); time.sleep(3)" & done; wait')
		job_is $many COMPLETED
		grep -m 1 'exceeded its memory' work/slurm-$many.out
		refused Killed s srun python3 -c 'import mmap; m = mmap.mmap(-1, 1 << 30); m[::4096] = bytes(1 << 18)' # only the kernel counts this
		[ "$(s srun printenv SLURMD_NODENAME)" = $node ]

		last=$(submit --wrap 'trap "echo saved >>last; exit" TERM; echo started >>last; [ $SLURM_RESTART_COUNT ] || sleep 300 & wait')
		eventually '[ -s work/last ]'
		red job stop slurm/head
		eventually "lacks '^(slurmd|munged|slurmctld)$' ps -e -o comm="
		install_slurm --set shared=/mnt/tmp/work
		job_is $last COMPLETED
		echo last job: $(cat work/last)

		install_slurm --set shared=/mnt/tmp/typo --detach
		eventually "red logs --stderr --all slurm/head | grep 'the shared folder /mnt/tmp/typo is missing'"`,
		`^last job: started saved started$`,
		`^first on node1 as nobody$`, `^squares: 285$`, `^nodes of the array: 3$`, `^nodes of the wide job: 3$`, `^fits: 300$`,
		`^size: 1 CPU, 384 MB$`, `^fetched: no shared folder$`, `^copied: no shared folder$`)
}

// The guide's script runs torchrun on two nodes, which find each other by their names, and share a home folder.
func TestSlurmTorchrun(t *testing.T) {
	guide, err := os.ReadFile("../../docs/slurm.md")
	if err != nil {
		t.Fatal(err)
	}
	script := regexp.MustCompile("(?s)```sh\n(#!/bin/bash\n.*?)```").FindSubmatch(guide)
	if script == nil {
		t.Fatal("docs/slurm.md has no script for torchrun")
	}
	shared := t.TempDir()
	cluster.Write(t, shared, "train.sh", string(script[1]))
	if err := os.CopyFS(shared, os.DirFS("testdata/slurm")); err != nil {
		t.Fatal(err)
	}
	runPool(t, shared, "", fmt.Sprintf("torch=%q", installed(t, "training"))+slurmPrelude+`
		for n in 1 2; do
			on $n mount -t tmpfs -o mode=755 tmpfs /srv
			on $n mount --bind --mkdir "$torch" /srv/training/venv
		done
		own_user red
		install_slurm --set shared=/mnt/tmp/work --set mem=2048
		cp shared/train.py work
		red exec -i $head -- env PATH=/srv/training/venv/bin:/usr/bin:/bin sbatch --wait <shared/train.sh
		cat work/home/rank{0,1}
		echo nodes: $(grep -oh 'node[0-9]*' work/home/rank{0,1} | sort)`,
		`^rank 0 of 2 on node\d: sum 3$`, `^rank 1 of 2 on node\d: sum 3$`, `^nodes: node1 node2$`)
}

// Slurm jobs survive the loss of their worker, of Slurm's head node, and of Mezzo's job scheduler. When another team
// reclaims the resources that it lent, an idle worker is stopped before a busy one.
func TestSlurmFaults(t *testing.T) {
	runPool(t, t.TempDir(), "", slurmPrelude+`
		own_user red
		cat >work/job <<-'END'
		#!/bin/bash
		trap 'echo "$1 got SIGTERM" >>$1.log; exit 1' TERM
		echo "$1 started, restarts: ${SLURM_RESTART_COUNT:-0}" >>$1.log
		until [ -e $1.end ]; do sleep 0.2; done
		END
		started() { eventually "grep '$1 started, restarts: $2' work/$1.log"; }
		finish() { touch work/$1.end; job_is $2 COMPLETED; cat work/$1.log; }
		kill_all() { for n in 1 2; do for pid in $(on $n pgrep -x $1); do on $n kill -KILL $pid; done; done; }
		install_slurm --set shared=/mnt/tmp/work --set idle_timeout=600

		as admin quota set red --limit cpus:0.5
		a=$(submit /mnt/tmp/work/job a)
		eventually "s sinfo -h -R -o %E | grep -i 'node1 waits: .*quota'"
		cat attempt
		s scancel $a
		no_workers
		a=$(submit /mnt/tmp/work/job a)
		as admin quota set red --limit cpus:none
		started a 0

		kill_all slurmd
		started a 1

		queued=$(submit --dependency afterok:$a --wrap 'echo still queued')
		node=$(nodes)
		red job restart slurm/head
		restart jobs 1
		finish a $a
		job_is $queued COMPLETED
		[ "$(nodes)" = $node ]

		b=$(submit /mnt/tmp/work/job b)
		started b 0
		sleep 6 # until slurmctld has saved that
		kill_all slurmctld
		finish b $b
		[ "$(grep -c started work/b.log)" = 1 ]

		red job stop slurm/head
		eventually 'lacks "^slurmd$" ps -e -o comm='
		as admin quota set blue --guarantee cpus:3 --lend cpus:3 --notice 20s
		install_slurm --set shared=/mnt/tmp/work --set idle_timeout=600
		c=$(submit /mnt/tmp/work/job c)
		started c 0
		busy=$(nodes)
		d=$(submit --nodes 2 /mnt/tmp/work/job d)
		started d 0
		finish d $d
		sleep 3 # until the head has reported the idle workers
		owner() { printf 'job "owner" {\n count = %s\n task {\n cpus = 1\n command = "sleep 1000"\n }\n}\n' $1 | as blue-dev job run -; }
		owner 2
		[ "$(nodes)" = $busy ]
		[ "$(cat work/c.log)" = 'c started, restarts: 0' ]
		owner 3
		job_is $c PENDING
		lacks '^node' s sinfo -h -N -o %N
		as blue-dev job stop owner
		started c 1
		finish c $c

		e=$(submit --array 7 --nodes 2 /mnt/tmp/work/job e)
		started e 0
		owner 3
		job_is $e PENDING
		as blue-dev job stop owner
		started e 1
		finish e $e`,
		`^a started, restarts: 1$`, `^c got SIGTERM\nc started, restarts: 1$`, `^e got SIGTERM\ne started, restarts: 1$`)
}

// slurmImageFiles writes a tar archive with the machine's Slurm, munge, Python and shell.
const slurmImageFiles = `
cd /
files=$(echo bin/sh usr/bin/{python3,sbatch,scancel,scontrol,sinfo,squeue,srun,true} usr/sbin/{munged,slurmctld,slurmd,slurmstepd})
files+=" bin/true $(echo lib/*/libgcc_s.so.1 usr/lib/*/slurm-wlm/*.so usr/lib/python3.*/lib-dynload/*.so)"
libraries=$(ldd $files 2>/dev/null | grep -o '[[:space:]]/[^ ]*' | cut -c 3- | sort -u)
tar -ch --hard-dereference --exclude 'config-3*' --exclude test $files $libraries usr/lib/python3.* etc/{passwd,group,ld.so.cache} >"$1"
`

// When installed with an image, Slurm runs in a user namespace and sees the shared folder at /shared. This test also
// installs Slurm under a custom name.
func TestSlurmImage(t *testing.T) {
	shared, files := t.TempDir(), filepath.Join(t.TempDir(), "files.tar")
	if out, err := exec.CommandContext(t.Context(), "bash", "-ec", slurmImageFiles, "bash", files).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	layer, err := tarball.LayerFromFile(files, tarball.WithCompressionLevel(gzip.NoCompression))
	if err != nil {
		t.Fatal(err)
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: runtime.GOOS, Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}})
	if err == nil {
		image, err = mutate.AppendLayers(image, layer)
	}
	if err == nil {
		err = tarball.WriteToFile(filepath.Join(shared, "hpc:latest.tar"), name.MustParseReference("hpc:latest"), image)
	}
	if err != nil {
		t.Fatal(err)
	}
	runPool(t, shared, "", slurmPrelude+`
		printf 'team "red" {\n members = ["red-dev"]\n host_paths = ["/mnt/tmp/work"]\n}\n' >red.hcl
		as admin team apply --yes red.hcl
		head=lab/slurm/head
		install_slurm --name lab --set image=hpc --set shared=/mnt/tmp/work
		job=$(printf '#!/bin/sh\nsrun sh -c "echo in $PWD as $SLURM_JOB_USER"' | red exec -i $head -- sbatch --parsable --nodes 2)
		job_is $job COMPLETED
		cat work/slurm-$job.out
		s srun sh -c 'echo kept >~/note'
		[ "$(cat work/home/note)" = kept ]
		refused 'exceeded its memory' s srun python3 -c 'b"x" * (2000 << 20)'`,
		`^in /shared as root\nin /shared as root$`)
}

// If Slurm is too old to have dynamic nodes, the error must name its version, not a line in the generated slurm.conf.
func TestSlurmVersion(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{
		"slurm-wlm 21.08.5": "slurm-wlm 21.08.5 has no dynamic nodes; install Slurm 22.05",
		"slurm-wlm 22.05.8": "the shared folder /absent is missing",
		"slurm 23.02.7":     "the shared folder /absent is missing",
	} {
		const prepare = `printf '#!/bin/sh\necho %s\n' "$2" >"$1/slurmd" && chmod +x "$1/slurmd"
			PATH=$1:$PATH POOL_FOLDER=/absent python3 -B -c 'from mezzo_framework.slurm_setup import prepare; prepare(None, "")'`
		cmd := exec.CommandContext(t.Context(), "sh", "-c", prepare, "sh", t.TempDir(), version)
		cmd.Dir = "../../sdk/python"
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %s (%v), want %s", version, out, err, want)
		}
	}
}

// Slurm's head node requests as many nodes as the pending jobs would fill. Each test case is the output of squeue.
func TestSlurmNodesNeeded(t *testing.T) {
	t.Parallel()
	const count = `import sys
from mezzo_framework.slurm import Pool, nodes_needed
print(nodes_needed(sys.argv[1], Pool(cpus=4, mem=4608, gpus=2, max_workers=9, idle_timeout=0, drain_timeout=0)))`
	for queue, want := range map[string]string{
		"": "0",
		"Priority|1|1-9|OK|1|1|1|cpu=1,mem=1G|N/A|N/A|N/A|":            "3",
		"Priority|1|1-99%5|OK|1|1|1|cpu=1,mem=1G|N/A|N/A|N/A|":         "2",
		"Priority|1|1,5-20:5|NO|1|1|1|cpu=1,mem=1G|N/A|N/A|N/A|":       "5",
		"Priority|1|1-4|OK|1|3|1|cpu=3,mem=3G|N/A|N/A|N/A|":            "4",
		"Priority|1|1-4|OK|1|1|1|cpu=1,mem=2.50G|N/A|N/A|N/A|":         "4",
		"Priority|1|1-4|OK|1|1|1|cpu=1,mem=100M|gres:gpu:1|N/A|N/A|":   "2",
		"Priority|1|N/A|OK|1|6|6|cpu=6,mem=100M|N/A|N/A|gres:gpu:1|":   "3",
		"Resources|1|N/A|OK|3|3|3|cpu=3,mem=3G|N/A|N/A|N/A|":           "3",
		"JobArrayTaskLimit|1|3-9%2|OK|1|1|1|cpu=1,mem=1G|N/A|N/A|N/A|": "0",
		"ReqNodeNotAvail|N/A|N/A|OK|1|1|1|cpu=1,mem=1G|N/A|N/A|N/A|":   "0",
	} {
		cmd := exec.CommandContext(t.Context(), "python3", "-B", "-c", count, queue)
		cmd.Dir = "../../sdk/python"
		if out, err := cmd.CombinedOutput(); err != nil || strings.TrimSpace(string(out)) != want {
			t.Errorf("%s: got %s (%v), want %s", queue, out, err, want)
		}
	}
}
