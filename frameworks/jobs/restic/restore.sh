find_backup() {
	if [ "$MEZZO_SNAPSHOT" = latest ]; then
		tagged "$MEZZO_VOLUME" --latest 1 >found || exit
	else
		snapshots "$MEZZO_SNAPSHOT" >found || exit
	fi
	grep -q '"/volume"' found ||
		fail "the repository has no backup $MEZZO_SNAPSHOT for $MEZZO_VOLUME under the host name $MEZZO_SERIES; to restore another one, find its ID with 'restic snapshots', and pass --snapshot"
	! grep -q '"mezzo-unfinished=' found || fail "the backup $MEZZO_SNAPSHOT failed, or isn't finished"
	backup=$(ids_in found | tail -n 1)
	snapshots "$backup" >found || exit
}

# If the files don't fit, their total length tells the scheduler how much room another attempt may need.
restore() {
	if restic restore --help | grep -q -e --sparse; then set -- --sparse "$@"; fi
	restic restore "$backup" --no-lock --target / --include /volume "$@" >/dev/null 2>errors && return
	if grep -q 'no space left on device' errors; then restic stats --no-lock --json "$backup"; fi
	cat errors >&2
	exit 1
}

# restic keeps hard links only between regular files. This restores those between symbolic links, and between FIFOs.
relink() {
	restic ls --no-lock --json "$backup" >nodes || exit
	sed -nE 's/.*,"type":"(symlink|fifo)","path":"(.*)","uid":.*,"inode":([0-9]+).*/\3 \2/p' nodes |
		sed 's/\\\\/\\0134/g; s/\\"/"/g; s/\\u0026/\&/g; s/\\u003c/</g; s/\\u003e/>/g; s,$,/,' | sort >inodes
	previous=
	while read -r inode name; do
		name=$(printf %b "$name") && name=${name%/} # the slash has protected white space at the end
		if [ "$inode" != "$previous" ]; then
			previous=$inode original=$name
		elif [ "$(stat -c '%F %y' "$original")" = "$(stat -c '%F %y' "$name")" ]; then # a live backup can see an inode's number twice
			touch -r "${name%/*}" folder-time && rm "$name" && ln "$original" "$name" && touch -r folder-time "${name%/*}" || exit
		fi
	done <inodes
}

# restic leaves only holes of 512 KiB or more. The scheduler can get the others back.
check_holes() {
	before=$(sed -nE 's/.*"mezzo-used=([0-9]+)".*/\1/p' found)
	[ -z "$before" ] || [ "$(used_kib)" -le $((before + before / 100 + 64)) ] || echo "holes were filled"
}

check_image
open_repository
find_backup
if [ -n "$MEZZO_DIGESTS" ] && grep -q '"mezzo-digest=' found; then # the scheduler compares, and needn't read holes for that
	restore
	relink
else
	restore --verify
	relink
	compare "$backup"
fi
check_holes
sync -f /volume || exit
cat found
