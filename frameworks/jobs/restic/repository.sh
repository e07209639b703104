# This part is the same for backups and restores. The job scheduler reads restic's JSON, and the lines that begin with "note: ".
cd "$MESOS_SANDBOX" || exit
export TMPDIR="$PWD" RESTIC_CACHE_DIR="$PWD/cache" RESTIC_PROGRESS_FPS=1
trap 'exit 143' TERM # the shell runs this only after restic has ended, so restic has time to remove its lock

fail() {
	echo "Fatal: $1" >&2
	exit 1
}

# Releases before 0.16 don't read RESTIC_CACERT.
restic() { command restic ${RESTIC_CACERT:+--cacert "$RESTIC_CACERT"} "$@"; }
briefly() { timeout 60 restic ${RESTIC_CACERT:+--cacert "$RESTIC_CACERT"} "$@"; }

# snapshots ARGUMENTS... lists backups without their summaries, because the scheduler reads only the end of the output.
snapshots() { restic snapshots --no-lock --json "$@" >listed && sed 's/,"summary":{[^}]*}//g' listed; }
tagged() { snapshots --host "$MEZZO_SERIES" --path /volume --tag "$@"; }
ids_in() { grep -o '"id":"[0-9a-f]*"' "$1" | cut -d '"' -f 4; }
used_kib() { du -sk /volume 2>/dev/null | cut -f 1; }

check_image() {
	for program in restic timeout grep sed cut sort uniq find stat du; do
		command -v $program >/dev/null || fail "the image has no $program"
	done
	version=$(restic version) || fail "the image's restic doesn't start, or it has none"
	case $version in
	"restic 0."[0-9].* | "restic 0.1"[0-3].*) fail "the image's restic is older than 0.14" ;;
	esac
}

# restic would keep trying a server that doesn't answer for a quarter of an hour.
open_repository() {
	briefly --no-lock cat config >/dev/null 2>opening
	status=$?
	[ $status != 0 ] || return 0
	if [ $status -lt 124 ] && [ "$1" = create ] && briefly init >/dev/null 2>&1; then
		echo "note: the repository is new; keep its password outside the cluster"
		return 0
	fi
	case $status in
	124 | 137 | 143) head -n 1 opening >&2 ;; # the rest is about the timeout
	*) cat opening >&2 ;;
	esac
	fail "the repository doesn't answer"
}

# compare ID fails unless the volume's files have the types, modes, owners and times that a backup has recorded. It leaves
# out the names, which can have line breaks. restic shows setuid, setgid and the sticky bit as u, g and t after the type.
compare() {
	restic ls --no-lock --long "$1" >recorded || exit
	find /volume ! -type s -exec stat -c '%A %u %g %y' {} + >present || exit
	sed -nE '/^S/d; s/^Dc/c/; s/^D/b/; s/^L/l/; s/^([ugt])/-\1/
		s,^([-a-z]{10\,}) +([0-9]+) +([0-9]+) +[0-9]+ ([-0-9]+ [0-9:]{8}) /volume.*,\1 \2 \3 \4,p' recorded | sort >recorded.sorted
	sed -E 's/\.[0-9]+ .*//; s/^(.{9})t/\1xt/; s/^(.{9})T/\1-t/; s/^(.{6})s([^ ]*)/\1x\2g/; s/^(.{6})S([^ ]*)/\1-\2g/
		s/^(.{3})s([^ ]*)/\1x\2u/; s/^(.{3})S([^ ]*)/\1-\2u/; s/^(.)(.{9})(t?)(g?)(u?) /\1\5\4\3\2 /' present | sort >present.sorted
	uniq -c recorded.sorted >counted && uniq -c present.sorted >>counted && sort counted | uniq -u >different || exit
	[ ! -s different ] ||
		fail "the backup and the volume differ in their files' modes, owners or times, as in:$(sed -nE '1s/^ *[0-9]+//p' different)"
}
