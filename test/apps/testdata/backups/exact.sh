mkdir -m 1777 repositories/shop
echo 'team "shop" {
  members    = ["shop-dev", "mate"]
  host_paths = ["/mnt/tmp/repositories/shop"]
}' | as admin team apply --yes - >/dev/null
repository /mnt/tmp/repositories/shop 'pa$s word'
db

mkdir -p tree/shared tree/sticky
(
	cd tree
	echo rows >table; ln table shared/table
	echo program >tool; chown 999:998 tool; chmod 6755 tool
	echo odd >$'line\nbreak'; chmod 2644 $'line\nbreak'
	ln -s table link; ln link 'shared/a "link" & \n more '; mkfifo pipe; ln pipe sticky/pipe
	truncate -s 100M index; echo end >>index
	python3 - <<-'END'
	import os, struct
	entries = [(1, 7, 0), (2, 5, 1234), (4, 5, 0), (16, 7, 0), (32, 0, 0)]
	acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
	os.setxattr("shared", "system.posix_acl_default", acl)
	os.setxattr("table", "system.posix_acl_access", acl)
	os.setxattr("table", "user.origin", b"\0binary")
	os.setxattr("tool", "security.capability", struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0))
	END
	chmod 2775 . shared; chmod 1776 sticky
)
import tree

# round_trip RESTORE_FLAGS... checks that a backup brings back the same files, in no more room.
round_trip() {
	volume export before.tar
	used=$(inside 'du -sk . | cut -f 1')
	volume backup
	inside 'rm tool'
	volume restore "$@"
	volume export after.tar
	cmp before.tar after.tar
	[ "$(inside 'du -sk . | cut -f 1')" -le $((used + 100)) ]
	rm before.tar after.tar
}
echo one moment; round_trip
echo a live backup; db 'live = true'; round_trip
echo small holes, which restic fills; db
inside 'for n in $(seq 150); do echo $n | dd of=pages bs=256k seek=$n conv=notrunc 2>/dev/null; done'
round_trip
[ $(about .size_bytes) -le $((36 << 20)) ]
echo the oldest restic
inside 'rm pages link pipe'; image=old-restic db; round_trip
echo a full volume; db
inside 'if cat /dev/urandom >bulk 2>/dev/null; then exit 1; fi'
round_trip
echo a larger size
volume restore --size 64MiB
inside 'head -c 20000000 /dev/zero >more; rm more bulk; echo original >table'

echo into a new volume
id=$(about .id)
dev job volume restore shop_copy --from shop_db
dev job volume export shop_copy copy.tar
same "$(tar -xOf copy.tar ./shared/table)" rows
same "$(about .id) $(inside 'cat table')" "$id original"
refused 'not found' as other-dev job volume restore other_copy --from shop_db

echo a backup whose files are not what it recorded
stock tag --quiet --set 'shop_db,mezzo-digest=v1;files=1;bytes=1' $(about '.backups.snapshots[-1].id')
chmod -R a+rX repositories
refused "isn't what the backup .* recorded" volume restore
same "$(about .id)" "$id"

echo a backup without a mark of success
stock tag --quiet --set shop_db --host shop/db/0
chmod -R a+rX repositories
volume restore
same "$(inside 'cat table; stat -c %a . tool' | xargs)" 'rows 2775 6755'
