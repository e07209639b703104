# Fills a volume with $files random files of $kib KiB, and prints how many milliseconds each kind of copy takes.
timed() {
	local began
	sync
	began=$(date +%s%3N)
	volume "$@" >/dev/null
	echo "took $1 $(($(date +%s%3N) - began))"
}
checksum() { inside 'find . -type f | sort | xargs cat | md5sum'; }

size=$((files * (kib + 16) * 2 / 1024 + 32))MiB
only_on 1 db
mkdir random
head -c $((files * kib))K /dev/urandom | split -a 5 -b ${kib}K - random/
import random >/dev/null
rm -r random import.tar
before=$(checksum)
timed backup
timed restore
timed move --to m2
timed export db.tar
timed import db.tar
same "$(checksum)" "$before"
