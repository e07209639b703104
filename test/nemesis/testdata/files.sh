#!/bin/sh
# files.sh VERSION adds that version's files to /data, unless it's 0 or they are there. Then it lists everything that a copy must keep.
set -eu
cd /data
# An earlier call may still be running, although its client has given up.
until ln -s $$ /dev/shm/lock 2>/dev/null; do
	[ -d "/proc/$(readlink /dev/shm/lock)" ] || rm -f /dev/shm/lock
	sleep 0.1
done
trap 'rm /dev/shm/lock' EXIT
if [ "$1" != 0 ] && [ ! -e "$1/done" ]; then
	rm -rf "$1"
	mkdir "$1"
	head -c 30000 /dev/urandom >"$1/rows"
	ln "$1/rows" "$1/same rows"
	ln -s rows "$1/link"
	mkfifo "$1/pipe"
	echo >"$1/tool"
	chown 1000:100 "$1" "$1/tool"
	chmod 2775 "$1"
	chmod 4755 "$1/tool"
	truncate -s 40M index # larger than the volume
	echo "$1" >>index
	sync -f .
	touch "$1/done"
fi
sync -f .
find . -exec stat -c '%N %F %a %u:%g %h %y' {} + >/dev/shm/listing
find . -type f -exec md5sum {} + >>/dev/shm/listing
sort /dev/shm/listing
