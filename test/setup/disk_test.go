//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// diskPrelude starts a cluster with the teams web and lab on a disk of 400 MiB. `batch TEAM NAME LINES` runs a batch job with those
// lines in its task, and `service` starts a service.
const diskPrelude = lan.SetupPrelude + `
truncate -s 400M image
mkfs.ext4 -q -m 0 -b 4096 -N 20000 image
boot 1
on 1 mount -o loop image /var/lib
serve 1 init
printf 'team "web" {}\nteam "lab" {}\n' >teams.hcl
on 1 mezzo team apply --yes teams.hcl
eventually 'on 1 mezzo job list --team web && on 1 mezzo job list --team lab'
batch() { printf 'job "%s" {\n type = "batch"\n task {\n %s\n }\n}\n' $2 "$3" | on 1 timeout 120 mezzo job run --team $1 - 2>&1; }
service() { printf 'job "%s" {\n task {\n %s\n }\n}\n' $2 "$3" | on 1 timeout 120 mezzo job run --team $1 -; }
free_mb() { on 1 df -m --output=avail /var/lib | tail -1; }
bystanders() { on 1 pgrep -f '^sleep 100[0-9]$|mezzod (master|agent)|mezzo-jobs' | xargs; }
`

// A team tries several ways to fill the disk that the master and the job scheduler use. Only the offending task is killed.
func TestTeamFillsTheDisk(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, diskPrelude+`
		service lab within 'disk = 120
		  command = "head -c 100M /dev/zero >data; exec sleep 1001"'
		service lab modest 'command = "head -c 20M /dev/zero >data; exec sleep 1002"'
		eventually '[ $(on 1 pgrep -fc "^sleep 100[12]$") = 2 ]'
		before=$(bystanders)

		fills() {
			refused 'disk is nearly full.*raise the task.s disk' batch web $1 "command = \"$2\""
			on 1 mezzo job status --team web $1 | grep 'nearly full'
			eventually '[ $(free_mb) -gt 100 ]'
			batch lab after-$1 'command = "true"'
			[ "$(bystanders)" = "$before" ]
			echo "survived $1"
		}
		fills files 'while :; do head -c 2M /dev/zero >>data; sleep 0.03; done'
		fills deleted 'exec 3>data; rm data; while :; do head -c 2M /dev/zero >&3; sleep 0.03; done'
		fills at-once 'cat /dev/zero >/tmp/data; sleep 1000'
		fills inodes 'i=0; while :; do i=$((i+1)); seq -f $i-%g 200 | xargs touch; sleep 0.03; done'
		refused 'exceeds quota \(10MB\); raise the task.s disk' batch web over 'disk = 10
		  command = "head -c 20M /dev/zero >data; sleep 1000"'
		head -c 500M /dev/zero | gzip -1 | on 1 sh -c 'cat >/var/lib/zeros.gz'
		refused 'download has already taken more' on 1 mezzo run --uri /var/lib/zeros.gz -- true
		eventually '[ $(free_mb) -gt 100 ]'
		[ "$(bystanders)" = "$before" ]
		echo 'task "big" { command = "head -c 20M /dev/zero >data; sleep 17" } # longer than the interval' >pod.hcl
		on 1 mezzo pod run pod.hcl

		# The disk is full of something else.
		eventually '[ $(free_mb) -gt 200 ]'
		on 1 mezzo job stop --team lab modest
		eventually 'lacks "^sleep 1002$" on 1 ps -eww -o args='
		on 1 fallocate -l $(($(free_mb) - 6))M /var/lib/photos
		eventually '[ $(free_mb) -gt 20 ]' # the sandbox of modest
		on 1 mezzo run -- 'sleep 2; echo hello'`,
		`^survived files$`, `^survived deleted$`, `^survived at-once$`, `^survived inodes$`, `^hello$`)
}

// A team's volumes hold most of the disk, but not all of it. Other teams still get volumes, and no data is lost.
func TestTeamFillsItsVolumes(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, diskPrelude+`
		with() { printf 'volume "data" {\n name = "%s"\n size = "%s"\n }\n command = "%s"' "$@"; }
		batch web first "$(with web_first 200MiB 'head -c 150M /dev/zero >data/file && sync data/file')"
		batch web second "$(with web_second 300MiB "cat /dev/zero 2>&1 >data/file | grep 'No space left'")"
		refused 'its team_share of the disk is [0-9]+ MiB' batch web third "$(with web_third 100MiB true)"
		echo "free: $(free_mb | xargs)"
		batch lab own "$(with lab_own 100MiB 'head -c 20M /dev/zero >data/file && sync data/file')"
		batch web first "$(with web_first 200MiB 'cmp -n 150M /dev/zero data/file')"`,
		`^free: [5-9]\d$`)
}
