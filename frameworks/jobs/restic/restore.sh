find_backup() {
	if [ "$MEZZO_SNAPSHOT" = latest ]; then
		tagged "$MEZZO_VOLUME" --latest 1 >found || exit
	elif ! snapshots "$MEZZO_SNAPSHOT" >found 2>errors && ! grep -q 'no matching ID' errors; then
		cat errors >&2
		exit 1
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

# restic's listing has this character in place of each byte of a name that isn't UTF-8.
unknown=$(printf '\357\277\275')

# print_path prints the path of a symbolic link or FIFO from restic's listing, and a slash that protects white space at its end.
print_path() {
	case $1 in
	*"$unknown"*)
		pattern=$(printf %s/ "$1" | LC_ALL=C sed "s/[][*?\\\\]/\\\\&/g; s/$unknown/?/g")
		LC_ALL=C find /volume -path "${pattern%/}" ! -type d ! -type f -exec printf %s/ {} \; -quit
		;;
	*) printf %s/ "$1" ;;
	esac
}

# link_again links the second name to the first, unless they differ: a live backup can see an inode's number twice.
link_again() {
	from=$(print_path "$1") && to=$(print_path "$2") && from=${from%/} to=${to%/} || exit
	[ "$from" != "$to" ] && [ "$(stat -c '%F %y' "$from")" = "$(stat -c '%F %y' "$to")" ] || return 0
	touch -r "${to%/*}" folder-time && rm "$to" && ln "$from" "$to" && touch -r folder-time "${to%/*}" || exit
}

# restic keeps hard links only between regular files. This restores those between symbolic links, and between FIFOs.
relink() {
	restic ls --no-lock --json "$backup" >nodes || exit
	sed -nE 's/.*,"type":"(symlink|fifo)","path":"(.*)","uid":.*,"inode":([0-9]+).*/\3 \2/p' nodes |
		sed 's/\\\\/\\0134/g; s/\\"/"/g; s/\\u0026/\&/g; s/\\u003c/</g; s/\\u003e/>/g; s,$,/,' |
		sed "s/\\\\u202[89]/$unknown$unknown$unknown/g; s/\\\\u[0-9a-f]\{4\}/$unknown/g" | sort >inodes
	previous=
	while read -r inode name; do
		name=$(printf %b "$name") && name=${name%/} # the slash has protected white space at the end
		if [ "$inode" != "$previous" ]; then
			previous=$inode original=$name
		else
			link_again "$original" "$name"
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
while [ ! -e restored ] && sleep 0.2; do sync -f /volume || exit; done & # so that the disk works while restic does
if [ -n "$MEZZO_DIGESTS" ] && grep -q '"mezzo-digest=' found; then # the scheduler compares, and needn't read holes for that
	restore
	relink
else
	restore --verify
	relink
	compare "$backup"
fi
check_holes
: >restored
wait $! && sync -f /volume || exit
cat found
