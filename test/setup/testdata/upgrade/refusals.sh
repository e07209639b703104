# shellcheck shell=bash disable=SC2154
power_on 1
found
add 2
install shared/old/isolator-disk shared/bin2/isolator-vendor
on 2 mezzo plugin lock $dir/agent.hcl >/dev/null
release good
pack good
before=$(files 1 2; pids 1 2)
unchanged() { diff <(echo "$before") <(files 1 2; pids 1 2); }

step a dry run
upgrade good --dry-run | tee plan
grep -c 'goes back' plan | grep -x 3
unchanged

step another architecture
ln shared/good_$ARCH.tar.gz shared/good_riscv64.tar.gz
refused "needs a package with a name like mezzo_VERSION_$ARCH" admin cluster upgrade shared/good_riscv64.tar.gz --yes
mkdir -p shared/mislabeled/usr/lib/mezzo
put mislabeled mezzod <shared/foreign
pack mislabeled
refused 'another architecture' upgrade mislabeled

step missing and damaged packages
refused 'no such file' upgrade missing
head -c 5000000 shared/good_$ARCH.tar.gz >shared/short_$ARCH.tar.gz
refused 'may be damaged' upgrade short
mkdir shared/good/DEBIAN
printf 'Package: mezzo\nVersion: 99\nArchitecture: all\nMaintainer: none\nDescription: none\n' >shared/good/DEBIAN/control
dpkg-deb -Zzstd -z1 --build shared/good shared/good_$ARCH.deb
cp shared/good_$ARCH.deb shared/flipped_$ARCH.deb
printf damage | dd of=shared/flipped_$ARCH.deb bs=1 seek=9000000 conv=notrunc status=none
refused 'may be damaged' admin cluster upgrade shared/flipped_$ARCH.deb --yes

step a plugin that does not run, and programs of two versions
release broken
printf '#!/bin/sh\nexit 1\n' | put broken isolator-cgroups
pack broken
refused 'isolator "cgroups"' upgrade broken
release mixed
put mixed mezzo-jobs <shared/old/mezzo-jobs
pack mixed
refused 'must all be of one version' upgrade mixed
unchanged

step a full disk
on 2 sh -c 'mount -t tmpfs -o size=400m,mode=755 tmpfs /mnt/bin && cp /mnt/tmp/shared/bin2/* /mnt/bin'
refused 'on m2: the disk of /mnt/bin has [0-9]+ MiB free' upgrade good
on 2 umount --lazy /mnt/bin

step two machines with the same programs
on 2 mount --bind /mnt/tmp/shared/bin1 /mnt/bin
refused 'uses the same programs' upgrade good
on 2 umount --lazy /mnt/bin
unchanged

step a plugin that has changed since it was locked
mv shared/bin2/isolator-disk shared/isolator-disk
{ cat shared/isolator-disk; echo changed; } | install /dev/stdin shared/bin2/isolator-disk
refused 'on m2: .*isolator "disk".*checksum' upgrade good
mv shared/isolator-disk shared/bin2/isolator-disk
unchanged

step an upgrade keeps the pin of a plugin that is not in use
pin() { on 2 cat $dir/agent.lock.json | jq -er '.plugins["isolator vendor"].sha256'; }
pinned=$(pin)
echo changed >>shared/bin2/isolator-vendor
admin cluster upgrade shared/good_$ARCH.deb "${pace[@]}" --no-trial
same "$(runs 2 agent) $(pin)" "$new $pinned"

step an older release
mkdir -p shared/older/usr/{bin,lib/mezzo}
cp -l shared/old/mezzo shared/older/usr/bin
put older mezzod <shared/old/mezzod
pack older
refused "is older than $new" upgrade older
echo all steps have passed
