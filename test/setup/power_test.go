//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// powerPrelude adds machines that can lose their power. `plug N` boots one whose /var/lib is a file system of its own.
const powerPrelude = lan.SetupPrelude + `
plug() {
	[ -e image$1 ] || { truncate -s 300M image$1; mkfs.ext4 -q image$1; }
	boot $1
	# Without this option, ext4 would make up for some missing syncs.
	on $1 mount -o loop,noauto_da_alloc image$1 /var/lib
}
# unplug N drops all that the machine hasn't synced, and ends its processes. Another file's sync first puts all renames on disk.
unplug() {
	on $1 sh -c 'touch /var/lib/other; sync /var/lib/other; xfs_io -x -c shutdown /var/lib'
	ip link delete to$1
	kill -KILL ${first[$1]}
	wait ${command[$1]} || true
	eventually "lacks . losetup -j image$1"
}
`

// `mezzo cluster init` and `join` can resume after a power loss at any step, without having to repair any files.
func TestClusterPowerLoss(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, powerPrelude+`
		# interrupt N ARGUMENTS cuts the power as soon as the command has come to each of some files.
		interrupt() {
			plug $1
			for file in machine.json agent/joined.pem master.lock.json agent.lock.json master.pid jobs.pid agent/agent.db; do
				launch "$@"
				on $1 timeout 100 sh -c "until [ -e $dir/$file ] && kill -0 \$(cat /run/command.pid); do sleep 0.002; done 2>/dev/null"
				unplug $1
				plug $1
				echo "m$1 lost its power with $(on $1 grep state $dir/machine.json)"
			done
			serve "$@"
			unplug $1
			plug $1
			serve "$@"
		}
		interrupt 1 init
		interrupt 2 join $(on 1 mezzo cluster token --master)
		on 1 mezzo master list
		eventually '[ $(on 1 mezzo agents | grep -c "m[12]") = 2 ]'
		on 1 mezzo run -- 'echo it works'
		lacks 'is empty' cat log1 log2`,
		`m1 lost .*preparing`, `m1 lost .*starting`, `m2 lost .*preparing`, `m2 lost .*starting`, `2 of 2 healthy`, `^it works$`)
}

// Release 0.2.0 could leave empty lock files. `mezzo cluster init` rewrites an empty lock file, but leaves an edited one alone.
func TestClusterWithEmptyLockFiles(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1
		serve 1 init
		signal 1 INT
		on 1 truncate -s 0 $dir/master.lock.json $dir/agent.lock.json
		on 1 truncate -s 4096 $dir/agent.lock.json
		on 1 sed -i 's/"member"/"starting"/' $dir/machine.json
		serve 1 init
		on 1 mezzo run -- 'echo it works'

		on 1 sh -c "echo edited >$dir/agent.lock.json"
		on 1 mezzo cluster init --dir $dir --foreground
		on 1 cat $dir/agent.lock.json
		cat log1`,
		`master.lock.json is empty`, `agent.lock.json is empty`, `^it works$`, `^edited$`)
}
