# A new backup has only this tag. It gets the volume's name once it's known to be whole, so nothing takes a failed one for a good one.
unfinished=mezzo-unfinished=$MEZZO_VOLUME
this=mezzo-backup=$MEZZO_ID
exec 3>&1 # for messages from commands whose output is discarded

# `restic unlock` removes locks that are half an hour old, and those with our host name whose process it can't see. That's safe if
# the name is the task's own. On the machine's network, other containers have that name too. They renew a lock every 5 minutes.
remove_dead_locks() {
	if [ -n "$MEZZO_OWN_HOSTNAME" ]; then
		restic unlock >/dev/null 2>&1
		return
	fi
	dead=
	limit=$(date -d "@$(($(date +%s) - 600))" +%Y%m%d%H%M%S)
	for lock in $(restic list locks --no-lock --quiet); do
		restic cat lock --no-lock --quiet "$lock" >lock 2>/dev/null || return # it was just renewed
		renewed=$(sed -nE 's/.*"time": *"(.{19})[.0-9]*Z".*/\1/p' lock | sed 's/[^0-9]//g')
		if [ -n "$renewed" ] && [ "$renewed" -lt "$limit" ]; then
			dead=true
		elif grep -qF "\"$(uname -n)\"" lock; then
			return
		elif [ -z "$renewed" ]; then # it's from another time zone, so let restic decide
			dead=true
		fi
	done
	[ -n "$dead" ] || return
	case $(restic unlock 2>&1) in
	*removed\ [1-9]*) MEZZO_KEEP=0 ;; # another backup may have just begun, and lost its lock: don't prune its data
	esac
}

# blocking_lock prints the lock that the file "errors" names, as one line of JSON.
blocking_lock() {
	short=$(sed -nE 's/.*storage ID ([0-9a-f]+).*/\1/p' errors)
	lock=$(restic list locks --no-lock --quiet | grep "^$short") || return
	restic cat lock --no-lock --quiet "$lock" | while read -r line; do printf %s "$line"; done
}

# in_turn COMMAND... repeats a command while the repository is locked, for up to two hours. Its errors go to the file "errors".
in_turn() {
	deadline=$(($(date +%s) + 7200)) pause=0
	while :; do
		"$@" 2>errors && return
		status=$?
		grep -q 'repository is already locked' errors && [ "$(date +%s)" -lt $deadline ] || return $status
		[ $pause = 0 ] || echo "waiting for a lock $(blocking_lock 2>/dev/null)" >&3 # the first round may remove it
		sleep $pause
		remove_dead_locks
		[ $pause -ge 30 ] || pause=$((pause + 3))
	done
}

give_up() {
	cat errors >&2
	fail "$1"
}

# A new volume may be empty only because it has yet to be restored. Its first backup must not bury or remove the ones that matter.
check_first() {
	[ -n "$MEZZO_FIRST" ] && [ -n "$parent" ] || return 0
	[ "$MEZZO_FIRST" = requested ] ||
		fail "the repository has backups of an earlier volume $MEZZO_VOLUME; to get that data, run 'mezzo job volume restore', or to go on with this volume, 'mezzo job volume backup'"
	echo "note: the repository also has backups of an earlier volume of this name, which later backups remove"
	MEZZO_KEEP=0
}

# In a user namespace, restic would record every ID that the namespace lacks as 65534.
check_owners() {
	read -r _ _ ids </proc/self/uid_map || return 0
	[ "${MEZZO_HIGHEST_ID:-0}" -lt "$ids" ] ||
		fail "the volume has files with the user or group $MEZZO_HIGHEST_ID, but the team's tasks see only IDs below $ids; export it, and import it with other owners"
}

# only_vanished reports whether each file that restic couldn't read was removed or replaced meanwhile.
only_vanished() {
	grep -E '^error: |"message_type":"error"' errors >unread || return
	! grep -Eqv '(: no such file or directory|: not a directory|changed type, refusing to archive)("},"during":.*)?$' unread
}

save() {
	json=--json
	case $MEZZO_LIVE,$version in true,"restic 0.1"[4-6].*) json= ;; esac # their JSON doesn't say why a file couldn't be read
	in_turn restic backup $json --host "$MEZZO_SERIES" --tag "$unfinished,$this" --time "$MEZZO_TAKEN" ${parent:+--parent "$parent"} /volume
	case $?,$MEZZO_LIVE in
	0,*) ;;
	3,true) only_vanished || { grep -v 'no such file or directory' errors >&2; fail "some files couldn't be read"; } ;;
	3,*) give_up "some files couldn't be read" ;;
	*) give_up "the backup wasn't saved" ;;
	esac
	if grep 'can not obtain extended attribute' errors | grep -v 'no such file or directory' >&2; then
		fail "some files' attributes couldn't be read"
	fi
	tagged "$this" >found || exit
	saved=$(ids_in found)
	[ -n "$saved" ] || fail "the repository doesn't list the new backup"
}

mark_as_good() {
	tags=$MEZZO_VOLUME,$this,mezzo-used=$(used_kib)${MEZZO_DIGEST:+,mezzo-digest=$MEZZO_DIGEST}
	in_turn restic tag --set "$tags" "$saved" >/dev/null || give_up "the backup wasn't marked as good"
	tagged "$MEZZO_VOLUME,$this" >found || exit # `restic tag` succeeds even if it changes nothing
	[ -n "$(ids_in found)" ] || give_up "the backup wasn't marked as good"
}

forget_old() { [ "$MEZZO_KEEP" = 0 ] || restic forget --quiet --host "$MEZZO_SERIES" --tag "$MEZZO_VOLUME" --keep-last "$MEZZO_KEEP" --prune; }

clean_up() {
	tagged "$unfinished" >found 2>errors || return
	# shellcheck disable=SC2046 # one argument for each ID
	[ -z "$(ids_in found)" ] || in_turn restic forget --quiet $(ids_in found) || return
	in_turn forget_old
}

check_image
check_owners
open_repository create
tagged "$MEZZO_VOLUME" --latest 1 >found || exit
parent=$(ids_in found | tail -n 1) # restic might choose another volume's backup, and then read all files again
check_first
save
[ "$MEZZO_LIVE" = true ] || compare "$saved"
mark_as_good
clean_up >/dev/null || echo "note: old backups weren't removed: $(head -n 1 errors)"
tagged "$MEZZO_VOLUME" --latest 30 || true
