# shellcheck shell=bash disable=SC2154
# Functions for the tests of upgrades. Each machine has its programs in a folder of its own, shared/binN.
old=$(mezzo version -o json | jq -r .version)
new=$(shared/next/mezzo version -o json | jq -r .version)
cp -r /run/bin shared/old

power_on() {
	boot $1
	on $1 ip route add default via 10.7.0.254
	[ -e shared/bin$1 ] || cp -al shared/old shared/bin$1
	on $1 mount --bind /mnt/tmp/shared/bin$1 /mnt/bin
}

# release NAME makes the files of a new release in shared/NAME. One of its plugins has another checksum, too.
release() {
	mkdir -p shared/$1/usr/{bin,lib/mezzo}
	cp -l shared/next/mezzo shared/$1/usr/bin
	cp -l shared/next/mezzo{d,-jobs} shared/old/{mezzo-init,mezzo-fetch,isolator-linux,allocator-drf} shared/$1/usr/lib/mezzo
	{ cat shared/old/isolator-cgroups; echo new; } | put $1 isolator-cgroups
}

# put NAME PROGRAM replaces a program of a release with the input.
put() { rm -f shared/$1/usr/lib/mezzo/$2; install /dev/stdin shared/$1/usr/lib/mezzo/$2; }

# pack NAME makes a release's archive, and upgrade NAME FLAGS installs that.
pack() { tar -C shared/$1 -c usr | gzip -1 >shared/$1_$ARCH.tar.gz; }
upgrade() { admin cluster upgrade shared/$1_$ARCH.tar.gz "${pace[@]}" "${@:2}"; }

# runs N DAEMON prints the version of a running process.
runs() {
	if [ $2 = jobs ]; then
		on $1 sh -c "/proc/\$(cat $dir/jobs.pid)/exe job scheduler inspect $dir/jobs.hcl" | jq -er .version
	else
		on $1 sh -c "/proc/\$(cat $dir/$2.pid)/exe version -o json" | jq -er .version
	fi
}

# files N... lists the programs, lock files and any leftovers of machines.
files() { local n; for n; do on $n sh -c "ls -A /mnt/bin $dir | grep -vE '\.pid$|^backups$'; cksum /mnt/bin/* $dir/*.lock.json"; done; }

# two_machines sets up a master and an agent, and starts a task on each.
two_machines() {
	power_on 1
	found
	add 2
	write first
	apply >/dev/null
	keep_busy
}

# is_back N waits until a machine's trial has ended, and its agent runs the old version.
is_back() { eventually "same \$(runs $1 agent) $old && lacks 'upgrade/.*json' find shared/bin$1 && admin status"; }

# interrupt N NAME FLAGS starts an upgrade, and kills the command once the agent of a machine runs the new version.
interrupt() {
	upgrade "${@:2}" --healthy-for 10s &>interrupted &
	until grep -q "^Upgrading .* on m$1" interrupted; do kill -0 $! || { cat interrupted; return 1; }; sleep 0.1; done
	eventually "same \$(runs $1 agent) $new"
	on 9 sh -c 'kill -KILL $(pgrep -x mezzod)'
	wait $! || true
}
