#!/bin/sh
# Runs HAProxy with the files that the job scheduler keeps in this folder. At SIGHUP, a new HAProxy takes over the listening sockets, and
# the old one finishes its connections. A door with TCP ports has a second HAProxy for them.
set -u
umask 077
PATH=$PATH:/usr/local/sbin:/usr/sbin
haproxy=${HAPROXY:-haproxy}
folder=$(dirname "$0")
# Each old HAProxy stays in memory while it has a connection, so only this many are kept.
most_old=50

state=changed
trap '[ $state = stopping ] || state=changed' HUP
trap 'state=stopping' TERM INT USR1

if ! command -v "$haproxy" >/dev/null; then
	echo "$haproxy not found, or the task's user may not read its folder: install the package haproxy on this machine, or give the front door an image" >&2
	exit 127
fi
# Private keys must not reach a disk.
FRONT_DOOR=$(mktemp -d /dev/shm/front-door.XXXXXX) || exit 1
export FRONT_DOOR
files=$FRONT_DOOR/files
current=
old=
tcp_current=
tcp_old=
tcp_loaded=

# In the parts, a line @NAME chooses a file, and the other lines are added to that file without their first character.
unpack() {
	mkdir "$files" && cp "$folder/haproxy.cfg" "$files" || return
	touch "$files/backends.cfg" "$files/routes.map" "$files/certificates.list" "$files/challenges.map"
	awk -v folder="$files" '
		/^@/ { if (file != "") close(file); file = folder "/" substr($0, 2); next }
		{ print substr($0, 2) >> file }' "$folder"/part-*
}

# most_clients prints how many clients leave enough descriptors for the relay. A request takes four, and HAProxy keeps one for each server.
most_clients() {
	# shellcheck disable=SC3045 # dash, bash and busybox have it
	awk -v limit="$(ulimit -Hn)" '
		/^server / { servers++ }
		END {
			if (limit == "unlimited" || limit > 131072) limit = 131072
			clients = int((limit - servers - 200) / 4)
			print (clients > 50 ? clients : 50)
		}' backends.cfg
}

# launch returns when the new HAProxy listens, or has failed. HAProxy logs to descriptor 3, because a daemon closes its standard output.
launch() (
	cd "$files" || exit
	cut -d ' ' -f 2 certificates.list >certified.list
	MOST_CLIENTS=$(most_clients)
	export MOST_CLIENTS
	# shellcheck disable=SC2086 # without an earlier HAProxy, there must be no word
	exec "$haproxy" -D -p "$FRONT_DOOR/pid" -f haproxy.cfg -f backends.cfg ${current:+-x $FRONT_DOOR/admin -sf $current} 3>&1 2>"$FRONT_DOOR/errors"
)

# drop_certificate leaves out the certificate that HAProxy has refused, so that it doesn't hold up the others. It fails if there is none.
drop_certificate() {
	refused=$(grep -o 'certificate-[0-9a-f]*\.pem' "$FRONT_DOOR/errors" | head -n 1)
	[ -n "$refused" ] && hosts=$(grep -F "$refused" "$files/certificates.list") || return
	cat "$FRONT_DOOR/errors" >&2
	echo "serving without the certificate that HAProxy has refused: $hosts" >&2
	grep -vF "$refused" "$files/certificates.list" >"$files/rest"
	mv "$files/rest" "$files/certificates.list"
}

launch_tcp() (
	cd "$files" || exit
	# shellcheck disable=SC2086 # as in launch
	exec "$haproxy" -D -p "$FRONT_DOOR/tcp-pid" -f tcp.cfg -f tcp-backends.cfg ${tcp_current:+-x $FRONT_DOOR/tcp-admin -sf $tcp_current} 3>&1
)

# reload_tcp replaces the HAProxy for TCP routes only if they have changed.
reload_tcp() {
	[ -e "$folder/tcp.cfg" ] || return 0
	cp "$folder/tcp.cfg" "$files" && touch "$files/tcp.map" "$files/tcp-backends.cfg" || return
	wanted=$(cat "$files/tcp.cfg" "$files/tcp.map" "$files/tcp-backends.cfg")
	[ "$wanted" != "$tcp_loaded" ] || return 0
	launch_tcp || return
	tcp_old="$tcp_old $tcp_current"
	tcp_current=$(cat "$FRONT_DOOR/tcp-pid")
	tcp_loaded=$wanted
	echo "the HAProxy for TCP, $tcp_current, serves $(wc -l <"$files/tcp.map") routes"
}

reload_http() {
	until launch; do
		drop_certificate || { cat "$FRONT_DOOR/errors" >&2 && return 1; }
	done
	old="$old $current"
	current=$(cat "$FRONT_DOOR/pid")
}

# HTTP comes first, because isolator-cluster 0.2.0 gives a new door all ports of its machine as soon as one of them is open.
reload() {
	unpack || return
	reload_http
	http_status=$?
	[ -n "$current" ] && reload_tcp && [ $http_status = 0 ] || return
	echo "HAProxy $current serves $(grep -cv '^!' "$files/routes.map") routes"
}

# running reports whether a process exists, and isn't a zombie.
running() { read -r _ _ status _ 2>/dev/null <"/proc/$1/stat" && [ "$status" != Z ]; }

# prune sets kept to those of a list of old processes that still run, and ends the oldest if they are too many.
prune() {
	pids=$1
	set --
	for pid in $pids; do
		if running "$pid"; then set -- "$@" "$pid"; fi
	done
	[ $# -le $most_old ] || kill "$1"
	kept=$*
}

prune_old() {
	prune "$old"
	old=$kept
	prune "$tcp_old"
	tcp_old=$kept
}

all_running() { running "${current:-none}" && { [ ! -e "$folder/tcp.cfg" ] || running "${tcp_current:-none}"; }; }

# A signal interrupts wait, but not a command in the foreground.
pause() {
	sleep "$1" &
	wait $!
}

while [ $state != stopping ]; do
	if [ $state = changed ]; then
		state=serving
		if ! reload && [ $state = serving ] && [ -n "$current" ]; then
			echo "HAProxy $current keeps its routes, because the new ones can't be loaded; trying again" >&2
			state=changed
			pause 5
		fi
		rm -rf "$files"
	else
		pause 1
	fi
	if [ $state != stopping ] && ! all_running; then
		echo "HAProxy isn't running" >&2
		rm -rf "$FRONT_DOOR"
		exit 1
	fi
	prune_old
done

# An HAProxy that stops closes each connection after its next response, and needs a successor for that request. This last HAProxy
# takes no new clients, because it won't have a successor itself.
export DOOR_CLOSED=1
if [ -n "$current" ] && running "$current" && reload; then
	tenths=50
	while prune_old && [ -n "$old" ] && [ $((tenths -= 1)) -gt 0 ]; do pause 0.1; done
fi
[ -z "$current" ] || kill -USR1 "$current" 2>/dev/null
[ -z "$tcp_current" ] || kill -USR1 "$tcp_current" 2>/dev/null
old="$old $current"
tcp_old="$tcp_old $tcp_current"
while prune_old && [ -n "$old$tcp_old" ]; do pause 0.1; done
rm -rf "$FRONT_DOOR"
