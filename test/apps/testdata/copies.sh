# Sends each folder trees/SEED/original through a volume's move, export, import, backup and restore. After each step, cp copies
# what the job has to trees/SEED/STEP. The volume of the last tree is filled to the last byte first.
mkdir -m 777 backups
printf 'team "shop" {\nmembers = ["shop-dev"]\nhost_paths = ["/mnt/tmp/backups"]\n}\n' | as admin team apply --yes - >/dev/null
repository /mnt/tmp/backups secret
cat >tree.hcl <<'END'
job "tree" {
  task {
    image        = "box"
    command      = "exec busybox sleep 10000"
    kill_timeout = "1s"
    volume "/data" {
      name = "shop_tree"
      size = "24MiB"
      backup {
        secret = "backups"
        image  = "restic"
      }
    }
  }
  update { healthy_for = "0s" }
}
END
only_on 2 dev job run tree.hcl

# in_volume SCRIPT runs a script as the machine's root, in the volume that the job has.
in_volume() {
	eventually 'dev exec tree -- busybox true'
	machine=$(host tree)
	on ${machine#m} bash -ec "cd $dir/agent/plugins/volume-local/mounts/*/shop_tree/data; $1"
}
keep() { in_volume "cp -a . $tree/$1"; }
empty() { in_volume 'find . -mindepth 1 -delete; chmod 700 .; chown 1:1 .'; }
move() {
	local to=m1
	[ $(host tree) != m1 ] || to=m2
	dev job volume move shop_tree --to $to "$@"
}

last=$(ls -d $trees/* | tail -n 1)
for tree in $trees/*; do
	empty
	in_volume "cp -a $tree/original/. ."
	if [ $tree = $last ]; then
		in_volume 'for size in 1M 64K 1K; do
			for n in $(seq 999); do head -c $size /dev/urandom >filler-$size-$n || break; done 2>/dev/null
			sync -f .
		done
		[ $(df --output=avail . | tail -n 1) -le 2 ]'
		rm -r $tree/original
		keep original
	fi
	move
	keep move
	dev job volume export shop_tree tree.tar.gz
	mkdir $tree/export
	tar -xf tree.tar.gz -C $tree/export --xattrs --xattrs-include='*' --numeric-owner --warning=no-timestamp
	empty
	dev job volume import shop_tree tree.tar.gz
	keep import
	dev job volume backup shop_tree
	empty
	dev job volume restore shop_tree
	keep restore
done

echo a terabyte of holes
empty
in_volume 'echo data | dd of=vast bs=1 seek=900G status=none; truncate -s 1T vast'
move --size 40MiB
in_volume '[ $(df -m --output=size . | tail -n 1) -gt 30 ]'
dev job volume export shop_tree vast.tar
[ $(stat -c %s vast.tar) -lt 100000 ]
dev job volume import shop_tree vast.tar
in_volume '[ $(stat -c %s vast) = $((1 << 40)) ]; [ $(dd if=vast bs=1 skip=900G count=4 status=none) = data ]'
