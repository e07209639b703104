#!/bin/sh
# package.sh ROOT BIN DIR PACKAGE builds the source in ROOT as release v99.0.0. It writes the programs to DIR, and packs those that
# differ from the ones in BIN. Two plugins get other checksums, so the upgrade has to rewrite both lock files.
set -eu
root=$1 bin=$2 dir=$3 package=$4
CGO_ENABLED=0 go -C "$root" build -trimpath -tags grpcnotrace -o "$dir/" \
	-ldflags '-s -w -X github.com/mezzo-cluster/mezzo/internal/version.version=v99.0.0' \
	./host/cmd/mezzo ./host/cmd/mezzod ./frameworks/jobs/cmd/mezzo-jobs
cd "$dir"
for plugin in allocator-drf isolator-cgroups; do
	cp "$bin/$plugin" .
	echo new >>$plugin
done
tar -c -I 'gzip -1' -f "$package" --transform 's,^,usr/lib/mezzo/,' --transform 's,lib/mezzo/mezzo$,bin/mezzo,' -- *
for program in "$bin"/*; do
	[ -e "${program##*/}" ] || ln -s "$program" .
done
